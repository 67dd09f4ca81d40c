import { createHash } from 'node:crypto'
import {
  ChangeMessageVisibilityBatchCommand,
  ChangeMessageVisibilityCommand,
  DeleteMessageBatchCommand,
  DeleteMessageCommand,
  PurgeQueueCommand,
  ReceiveMessageCommand,
  SendMessageBatchCommand,
} from '@aws-sdk/client-sqs'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { EMPTY_MESSAGE } from '../../core/message.ts'
import { toKeyedRecord, toSharedRecord } from '../../core/record.ts'
import { FORMS, refusal, SqsUser } from '../../testing/sqs-client.ts'
import { SqsBench } from '../../testing/sqs-fixtures.ts'
import { sharedHeaders } from './mapping.ts'

describe.each(FORMS)('in the %s form', (form) => {
  const bench = new SqsBench()
  const user = new SqsUser(() => bench.endpoint, { form })

  beforeAll(() => bench.start())
  afterAll(() => bench.stopInPeace(user))

  /** Resolves when the next request has reached its queue, with the signal by which it is given up. */
  async function arrival(): Promise<AbortSignal | undefined> {
    const ask = vi.spyOn(bench.queues, 'ask')
    await expect.poll(() => ask.mock.calls.length).toBe(1)
    const signal = ask.mock.lastCall?.[2]?.signal
    ask.mockRestore()
    return signal
  }

  describe('messages', () => {
    test('go through with their attributes, both digests right', async () => {
      const url = await user.queue()
      const MessageAttributes = {
        text: { DataType: 'String', StringValue: 'ünï' },
        count: { DataType: 'Number.int', StringValue: '42' },
        raw: { DataType: 'Binary.png', BinaryValue: Uint8Array.of(0, 255, 1) },
      }
      const AWSTraceHeader = { DataType: 'String', StringValue: 'Root=1-5759e988-bd862e3f' }
      // The client checks the digests of what it sends and of what it gets.
      const sent = await user.send(url, 'héllo <&> "x"', {
        MessageAttributes,
        MessageSystemAttributes: { AWSTraceHeader },
      })
      const [message] = await user.receive(url, {
        MessageAttributeNames: ['All'],
        MessageSystemAttributeNames: ['All'],
      })
      expect(message).toMatchObject({
        MessageId: sent.MessageId,
        Body: 'héllo <&> "x"',
        MessageAttributes,
        MD5OfMessageAttributes: sent.MD5OfMessageAttributes,
        Attributes: {
          SenderId: '000000000000',
          ApproximateReceiveCount: '1',
          SentTimestamp: expect.stringMatching(/^\d{13}$/),
          ApproximateFirstReceiveTimestamp: expect.stringMatching(/^\d{13}$/),
          AWSTraceHeader: 'Root=1-5759e988-bd862e3f',
        },
      })
      expect(sent.MD5OfMessageSystemAttributes).toMatch(/^[0-9a-f]{32}$/)
    })

    test('have the trace of their request when they bring none', async () => {
      const url = await user.queue()
      const traced = new SqsUser(bench.endpoint, { form })
      traced.client.middlewareStack.add(
        (next) => (step) => {
          const { headers } = step.request as { headers: Record<string, string> }
          headers['X-Amzn-Trace-Id'] = 'Root=1-of-the-request'
          return next(step)
        },
        { step: 'build' },
      )
      const AWSTraceHeader = { DataType: 'String', StringValue: 'Root=1-its-own' }
      const sent = await traced.send(url, 'a')
      expect(sent.MD5OfMessageSystemAttributes).toBeUndefined()
      await traced.send(url, 'b', { MessageSystemAttributes: { AWSTraceHeader } })
      traced.client.destroy()
      const messages = await user.receive(url, { MessageSystemAttributeNames: ['All'] })
      expect(messages.map(({ Attributes }) => Attributes?.AWSTraceHeader)).toEqual([
        'Root=1-of-the-request',
        'Root=1-its-own',
      ])
    })

    test.each([
      [['Hello', 'Help.Me', 'General'], ['All']],
      [['Hello', 'Help.Me', 'General'], ['.*']],
      [['Hello', 'Help.Me'], ['Hel.*']],
      [['Hello'], ['Hello', 'none']],
      [[], ['none']],
      [[], []],
    ])('are received with attributes %o when asked for %o', async (expected, asked) => {
      const url = await user.queue()
      const value = { DataType: 'String', StringValue: 'v' }
      const MessageAttributes = { Hello: value, 'Help.Me': value, General: value }
      await user.send(url, 'm', { MessageAttributes })
      const [message] = await user.receive(url, { MessageAttributeNames: asked })
      expect(Object.keys(message?.MessageAttributes ?? {}).sort()).toEqual([...expected].sort())
      expect(message?.MD5OfMessageAttributes !== undefined).toBe(expected.length > 0)
    })

    test('do not wait where they say so, though their queue stands for an address', async () => {
      const url = await user.queue({ DelaySeconds: '900' })
      const name = url.split('/').at(-1) as string
      await bench.queues.change(name, () => ({ bindings: ['a/b'] }))
      await user.send(url, 'waits')
      await user.send(url, 'does not', { DelaySeconds: 0 })
      // Records as the queue gets them from the address.
      const records = bench.published
        .splice(0)
        .map((message) => toSharedRecord(message, sharedHeaders(message.properties)))
      await bench.queues.ask(name, { kind: 'send', records })
      expect((await user.receive(url)).map(({ Body }) => Body)).toEqual(['does not'])
    })

    test('to an address have their id for subscribers, and once in queues and logs', async () => {
      const url = await user.queue()
      await bench.queues.change(url.split('/').at(-1) as string, () => ({ bindings: ['a/c'] }))
      const { MessageId } = await user.send(url, 'named')
      const ids = bench.published.splice(0).flatMap((message) => {
        const shared = sharedHeaders(message.properties)
        const records = [toSharedRecord(message, shared), toKeyedRecord(message, shared)]
        return [shared, ...records.map(({ headers }) => headers)].map((headers) =>
          headers.flatMap(([name, value]) => (name === 'message-id' ? [String(value)] : [])),
        )
      })
      expect(ids).toEqual([[MessageId], [MessageId], [MessageId]])
    })

    test('of other protocols are received, also with characters that XML cannot carry', async () => {
      const url = await user.queue()
      const number = Uint8Array.of(0, 0, 0, 1)
      const message = {
        ...EMPTY_MESSAGE,
        address: 'a',
        qos: 1 as const,
        payload: Buffer.from('a\u0001😀'),
        timestampMs: Date.now(),
      }
      const records = [toSharedRecord(message, [['number', number]])]
      await bench.queues.ask(url.split('/').at(-1) as string, { kind: 'send', records })
      const [received] = await user.receive(url, { MessageAttributeNames: ['number'] })
      const Body = form === 'json' ? 'a\u0001😀' : 'a\ufffd😀'
      expect(received).toMatchObject({
        Body,
        MD5OfBody: createHash('md5').update(Body).digest('hex'),
        MessageAttributes: { number: { DataType: 'Binary', BinaryValue: number } },
      })
    })

    test('wait for the visibility timeout, and count their deliveries', async () => {
      const url = await user.queue({ VisibilityTimeout: '1' })
      await user.send(url, 'm')
      expect(await user.receive(url)).toHaveLength(1)
      expect(await user.receive(url)).toHaveLength(0)
      const [again] = await user.receive(url, { WaitTimeSeconds: 5, AttributeNames: ['All'] })
      expect(again?.Attributes?.['ApproximateReceiveCount']).toBe('2')
    })

    test('are made visible at once, or hidden for longer', async () => {
      const url = await user.queue()
      await user.send(url, 'm')
      const [{ ReceiptHandle } = {}] = await user.receive(url)
      const change = (VisibilityTimeout: number) =>
        user.client.send(
          new ChangeMessageVisibilityCommand({ QueueUrl: url, ReceiptHandle, VisibilityTimeout }),
        )
      await change(60)
      expect(await user.receive(url)).toHaveLength(0)
      expect((await refusal(change(43_201)))?.name).toBe('InvalidParameterValue')
      await change(0)
      expect(await user.receive(url)).toHaveLength(1)
    })

    test('are hidden again by a receipt whose time is over, while nobody else has them', async () => {
      const url = await user.queue()
      await user.send(url, 'm')
      const [{ ReceiptHandle } = {}] = await user.receive(url)
      const change = (VisibilityTimeout: number) =>
        user.client.send(
          new ChangeMessageVisibilityCommand({ QueueUrl: url, ReceiptHandle, VisibilityTimeout }),
        )
      await change(0)
      await change(60)
      expect(await user.receive(url)).toHaveLength(0)
      await change(0)
      const [{ ReceiptHandle: last } = {}] = await user.receive(url)
      await user.client.send(new DeleteMessageCommand({ QueueUrl: url, ReceiptHandle: last }))
      expect(await refusal(change(10))).toMatchObject({
        name: 'InvalidParameterValue',
        message: `Value ${ReceiptHandle} for parameter ReceiptHandle is invalid. Reason: Message does not exist or is not available for visibility timeout change.`,
      })
    })

    test('are hidden, shown and deleted by the receipt of an earlier receive, whoever has them', async () => {
      const url = await user.queue()
      await user.send(url, 'm')
      const [{ ReceiptHandle } = {}] = await user.receive(url, { VisibilityTimeout: 0 })
      expect(await user.receive(url)).toHaveLength(1)
      const old = { QueueUrl: url, ReceiptHandle }
      const shown = { Id: 'x', ReceiptHandle, VisibilityTimeout: 0 }
      const changed = await user.client.send(
        new ChangeMessageVisibilityBatchCommand({ QueueUrl: url, Entries: [shown] }),
      )
      expect(changed.Successful).toEqual([{ Id: 'x' }])
      expect(await user.receive(url, { VisibilityTimeout: 1 })).toHaveLength(1)
      await user.client.send(new ChangeMessageVisibilityCommand({ ...old, VisibilityTimeout: 60 }))
      expect(await user.receive(url, { WaitTimeSeconds: 2 })).toEqual([])
      await user.client.send(new DeleteMessageCommand(old))
      expect(await user.attributes(url)).toMatchObject({
        ApproximateNumberOfMessagesNotVisible: '0',
      })
    })

    test('that wait are given to who waits', async () => {
      const url = await user.queue()
      const waiting = user.receive(url, { WaitTimeSeconds: 20 })
      await arrival()
      await user.send(url, 'late')
      expect((await waiting).map(({ Body }) => Body)).toEqual(['late'])
    })

    test('are not given to a client that went away', async () => {
      const url = await user.queue()
      const going = new AbortController()
      const command = new ReceiveMessageCommand({ QueueUrl: url, WaitTimeSeconds: 20 })
      const waiting = user.client.send(command, { abortSignal: going.signal })
      const signal = await arrival()
      going.abort()
      await expect(waiting).rejects.toThrow()
      await expect.poll(() => signal?.aborted).toBe(true)
      await user.send(url, 'for another')
      const [message] = await user.receive(url, { WaitTimeSeconds: 5 })
      expect(message?.Body).toBe('for another')
    })

    test('are deleted by any receipt, twice as well', async () => {
      const url = await user.queue()
      await user.send(url, 'm')
      const [{ ReceiptHandle } = {}] = await user.receive(url)
      const command = new DeleteMessageCommand({ QueueUrl: url, ReceiptHandle })
      await user.client.send(command)
      await user.client.send(command)
      const [left] = [await user.attributes(url)]
      expect(left?.['ApproximateNumberOfMessagesNotVisible']).toBe('0')
      for (const handle of ['garbage', `${ReceiptHandle}x`.slice(4)]) {
        const wrong = new DeleteMessageCommand({ QueueUrl: url, ReceiptHandle: handle })
        expect(await refusal(user.client.send(wrong))).toMatchObject({
          name: 'ReceiptHandleIsInvalid',
          message: `The input receipt handle "${handle}" is not a valid receipt handle.`,
        })
      }
      const other = new DeleteMessageCommand({ QueueUrl: await user.queue(), ReceiptHandle })
      expect((await refusal(user.client.send(other)))?.name).toBe('ReceiptHandleIsInvalid')
    })

    test('are acknowledged at another owner of the queue by the receipt of the one before', async () => {
      const url = await user.queue()
      await user.send(url, 'm')
      const [{ ReceiptHandle } = {}] = await user.receive(url)
      await bench.queues.own()
      await user.client.send(new DeleteMessageCommand({ QueueUrl: url, ReceiptHandle }))
      await bench.queues.own()
      expect(await user.attributes(url)).toMatchObject({
        ApproximateNumberOfMessages: '0',
        ApproximateNumberOfMessagesNotVisible: '0',
      })
    })

    test('are delayed by the queue and by themselves', async () => {
      const url = await user.queue({ DelaySeconds: '1' })
      await user.send(url, 'by the queue')
      await user.send(url, 'at once', { DelaySeconds: 0 })
      expect((await user.receive(url)).map(({ Body }) => Body)).toEqual(['at once'])
      expect((await user.receive(url, { WaitTimeSeconds: 5 })).map(({ Body }) => Body)).toEqual([
        'by the queue',
      ])
      expect(await refusal(user.send(url, 'm', { DelaySeconds: 901 }))).toMatchObject({
        message:
          'Value 901 for parameter DelaySeconds is invalid. Reason: DelaySeconds must be >= 0 and <= 900.',
      })
    })

    test('are sent to a queue by its name alone', async () => {
      const url = await user.queue({}, 'by-name')
      await user.send('by-name', 'm')
      expect((await user.receive(url)).map(({ Body }) => Body)).toEqual(['m'])
    })

    test('are purged, once a minute', async () => {
      const url = await user.queue({}, 'purged')
      await user.send(url, 'a')
      await user.client.send(new PurgeQueueCommand({ QueueUrl: url }))
      expect(await user.receive(url)).toEqual([])
      expect(
        await refusal(user.client.send(new PurgeQueueCommand({ QueueUrl: url }))),
      ).toMatchObject({
        name: 'PurgeQueueInProgress',
        message: 'Only one PurgeQueue operation on purged is allowed every 60 seconds.',
      })
    })

    test.each([
      ['', 'MissingParameter'],
      ['\u0001', 'InvalidMessageContents'],
      ['\ufffe', 'InvalidMessageContents'],
    ])('refuse the body %j', async (body, name) => {
      expect((await refusal(user.send(await user.queue(), body)))?.name).toBe(name)
    })

    const text = { DataType: 'String', StringValue: 'v' }
    test.each([
      [{ 'AWS.x': text }],
      [{ 'a..b': text }],
      [{ 'a b': text }],
      [{ x: { DataType: 'Float', StringValue: '1' } }],
      [{ x: { DataType: 'String', StringValue: '' } }],
      [{ x: { DataType: 'Number', StringValue: 'one' } }],
      [{ x: { DataType: 'Binary', StringValue: 'one' } }],
      [Object.fromEntries(Array.from({ length: 11 }, (_, at) => [`a${at}`, text]))],
    ])('refuse the attributes %j', async (MessageAttributes) => {
      expect((await refusal(user.send(await user.queue(), 'm', { MessageAttributes })))?.name).toBe(
        'InvalidParameterValue',
      )
    })
  })

  test('an attribute without a value is refused in the words of the service', async () => {
    const MessageAttributes = { Details: { DataType: 'String', StringValue: '' } }
    expect(await refusal(user.send(await user.queue(), 'm', { MessageAttributes }))).toEqual({
      name: 'InvalidParameterValue',
      message:
        "Message (user) attribute 'Details' must contain a non-empty value of type 'String'.",
    })
  })

  describe('batches', () => {
    test('succeed and fail entry by entry', async () => {
      const url = await user.queue({ MaximumMessageSize: '1024' })
      const sent = await user.client.send(
        new SendMessageBatchCommand({
          QueueUrl: url,
          Entries: [
            { Id: 'a', MessageBody: 'A' },
            { Id: 'long', MessageBody: 'x'.repeat(1_025) },
            { Id: 'b', MessageBody: 'B' },
          ],
        }),
      )
      expect(sent.Successful?.map(({ Id }) => Id)).toEqual(['a', 'b'])
      expect(sent.Failed).toMatchObject([
        {
          Id: 'long',
          Code: 'InvalidParameterValue',
          SenderFault: true,
          Message:
            'One or more parameters cannot be validated. Reason: Message must be shorter than 1024 bytes.',
        },
      ])
      const messages = await user.receive(url)
      const handle = (at: number) => messages[at]?.ReceiptHandle as string
      const changed = await user.client.send(
        new ChangeMessageVisibilityBatchCommand({
          QueueUrl: url,
          Entries: [
            { Id: 'one', ReceiptHandle: handle(0), VisibilityTimeout: 60 },
            { Id: 'two', ReceiptHandle: 'nonsense', VisibilityTimeout: 60 },
          ],
        }),
      )
      expect(changed.Successful).toEqual([{ Id: 'one' }])
      expect(changed.Failed).toMatchObject([{ Id: 'two', Code: 'ReceiptHandleIsInvalid' }])
      const deleted = await user.client.send(
        new DeleteMessageBatchCommand({
          QueueUrl: url,
          Entries: [
            { Id: 'one', ReceiptHandle: handle(0) },
            { Id: 'two', ReceiptHandle: handle(1) },
            { Id: 'three', ReceiptHandle: 'nonsense' },
          ],
        }),
      )
      expect(deleted.Successful).toEqual([{ Id: 'one' }, { Id: 'two' }])
      expect(deleted.Failed).toMatchObject([{ Id: 'three', Code: 'ReceiptHandleIsInvalid' }])
    })

    const entry = (Id: string, MessageBody = 'm') => ({ Id, MessageBody })
    test.each([
      ['EmptyBatchRequest', []],
      ['TooManyEntriesInBatchRequest', Array.from({ length: 11 }, (_, at) => entry(`e${at}`))],
      ['BatchEntryIdsNotDistinct', [entry('a'), entry('a')]],
      ['InvalidBatchEntryId', [entry('a:b')]],
      ['BatchRequestTooLong', [entry('a', 'x'.repeat(600_000)), entry('b', 'x'.repeat(600_000))]],
    ])('are refused as a whole: %s', async (name, Entries) => {
      const command = new SendMessageBatchCommand({ QueueUrl: await user.queue(), Entries })
      expect((await refusal(user.client.send(command)))?.name).toBe(name)
    })
  })
})
