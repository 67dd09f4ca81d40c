/** MQTT 5.0, with QoS 1. */
import type { Socket } from 'node:net'
import mqtt, { type IPublishPacket } from 'mqtt'
import { type ClientOptions, firstListening, type MessageClient, textHeaders } from './client.ts'

const CONNECT_MS = 5_000

export async function connectMqtt(options: ClientOptions): Promise<MessageClient> {
  const { servers, credentials, onLost } = options
  const { host, port } = await firstListening(servers)
  const client = await mqtt.connectAsync({
    host,
    port,
    protocol: 'mqtt',
    protocolVersion: 5,
    connectTimeout: CONNECT_MS,
    reconnectPeriod: 0,
    ...(credentials && { username: credentials.user, password: credentials.password }),
  })
  // A publish that follows an acknowledgement would wait 40 ms for TCP, and `robust bench` would blame the broker.
  const socket = client.stream as Socket
  socket.setNoDelay(true)
  // It would connect again for ever, whatever the reason is.
  const lost = new Promise<never>((_resolve, reject) => {
    client.once('close', () => reject(new Error('the broker has closed the connection')))
  })
  lost.catch(onLost)
  // A reset is followed by `close`.
  client.on('error', () => undefined)
  return {
    publish: async ({ address, payload, retain, headers }) => {
      // The library makes a bad packet of no properties at all.
      const isPlain = Object.keys(headers).length === 0
      const properties = isPlain ? {} : { userProperties: headers }
      const sent = client.publishAsync(address, payload, { qos: 1, retain, properties })
      await Promise.race([sent, lost])
    },
    subscribe: async (filter, take) => {
      client.on('message', (address, payload, { properties }: IPublishPacket) =>
        take({ address, payload, headers: textHeaders(properties?.userProperties ?? {}) }),
      )
      await Promise.race([client.subscribeAsync(filter, { qos: 1 }), lost])
    },
    close: () => client.endAsync(!client.connected),
  }
}
