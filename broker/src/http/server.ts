/**
 * The broker's HTTP server, for people, orchestrators and Prometheus: the console, probes, metrics, administration.
 * Probes, the console's files and the description of the interface are open to everybody; all else is behind the gate.
 */
import type { Server } from 'node:https'
import swagger from '@fastify/swagger'
import { type FastifyInstance, type FastifyReply, type FastifyRequest, fastify } from 'fastify'
import {
  type Certificates,
  loadCertificates,
  type TlsOptions,
} from '../security/tls-certificates.ts'
import { hasLoneSurrogate } from '../security/well-formed.ts'
import { registerApi } from './api.ts'
import { registerConsole, registerSignIn, visitorFrom } from './console-api.ts'
import { EventStreams } from './event-stream.ts'
import { type Authenticate, admit, type Gate, remember } from './gate.ts'
import { OverviewFeed } from './overview-feed.ts'
import type { ClusterPort, ConsolePort, Readiness } from './ports.ts'
import { PROBLEM_TYPE, type Problem, ProblemError, problem, problemOf } from './problem.ts'
import { SCHEMAS } from './schemas.ts'
import { SignIns } from './sign-ins.ts'
import { SiteRoutes } from './site-routes.ts'
import { buildValidator } from './validation.ts'

export interface HttpServerOptions {
  readonly host: string
  /** 0 takes a free one. */
  readonly port: number
  /** Undefined: plain HTTP. Clients sign in, and are not asked for certificates. */
  readonly tls?: TlsOptions | undefined
  readonly version: string
  readonly readiness: () => Readiness
  readonly metrics: { readonly contentType: string; render(): Promise<string> }
  readonly cluster: ClusterPort
  readonly console: ConsolePort
  readonly authenticate: Authenticate
  readonly tagsOf: Gate['tagsOf']
  readonly origins: Gate['origins']
  /** `listener` is told of users whose rights have changed. */
  readonly onRevoked: (listener: (user: string) => void) => void
  readonly log: HttpLog
}

export interface HttpLog {
  info(fields: object, message: string): void
  error(fields: object, message: string): void
}

export interface HttpServer {
  readonly port: number
  stop(): Promise<void>
}

/** Length of a name in a path, percent-encoded: a topic has up to 65,535 bytes. */
const NAME_LENGTH_MAX = 3 * 65_535
const HEADER_TIMEOUT_MS = 10_000
const BODY_BYTES_MAX = 1_024

/** Rejects with the system's error when the port cannot be had. */
export async function startHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  const app = await createApp(options)
  await app.listen({ host: options.host, port: options.port })
  const address = app.server.address()
  return {
    port: typeof address === 'object' && address !== null ? address.port : options.port,
    stop: () => app.close(),
  }
}

/** Not listening yet. */
export async function createApp(options: HttpServerOptions): Promise<FastifyInstance> {
  const { log, version, tls } = options
  const certificates: Certificates | undefined =
    tls &&
    loadCertificates(tls, (err) => {
      if (err !== undefined)
        log.error({ errId: 'BAD_CERTIFICATE', err }, 'HTTPS keeps its certificate')
      else if (certificates) (app.server as Server).setSecureContext(certificates.standard)
    })
  const app = fastify({
    ...(certificates && { https: certificates.standard }),
    logger: false,
    forceCloseConnections: true,
    bodyLimit: BODY_BYTES_MAX,
    requestTimeout: HEADER_TIMEOUT_MS,
    routerOptions: { maxParamLength: NAME_LENGTH_MAX },
    // A path that cannot be decoded reaches neither a route nor the handler of errors.
    frameworkErrors: (error, _request, reply) => void answerProblem(reply, problemOf(error)),
    // Unknown fields are refused, not passed over. The schemas themselves are ours, and need no check.
    ajv: { customOptions: { removeAdditional: false, validateSchema: false } },
    // Answers of handlers have their types already.
    schemaController: {
      compilersFactory: { buildValidator, buildSerializer: () => () => JSON.stringify },
    },
  }) as FastifyInstance
  app.addHook('onClose', async () => certificates?.stop())
  app.addHook('preHandler', async ({ body }) => {
    if (hasLoneSurrogate(body))
      throw new ProblemError('bad-request', 'the body has half of a surrogate pair')
  })
  app.setErrorHandler((error, request, reply) => {
    const found = problemOf(error)
    if (found.status === 500) {
      const fields = { errId: 'HTTP_REQUEST_FAILED', err: error, url: request.url }
      log.error(fields, 'a request failed')
    }
    return answerProblem(reply, found)
  })
  const site = new SiteRoutes()
  app.setNotFoundHandler(async (request, reply) => {
    if (await site.answered(request, reply)) return reply
    const { method, url } = request
    return answerProblem(reply, problem('not-found', `there is no ${method} ${url}`))
  })
  await app.register(swagger, { openapi: openApi(version), refResolver })
  for (const schema of SCHEMAS) app.addSchema(schema)
  registerProbes(app, options)
  site.register(app)
  await registerGuarded(app, options)
  return app
}

async function registerGuarded(app: FastifyInstance, options: HttpServerOptions): Promise<void> {
  const { log, onRevoked, console: port } = options
  const gate = { ...options, signIns: new SignIns() }
  const streams = new EventStreams()
  const feed = new OverviewFeed(port)
  app.addHook('onClose', async () => feed.stop())
  onRevoked((user) => {
    gate.signIns.endOf(user)
    streams.endOf(user)
  })
  await app.register((scope, _none, done) => {
    guard(scope, gate, log)
    registerMetrics(scope, options)
    done()
  })
  const prefix = { prefix: '/api/v1' }
  const open = (scope: FastifyInstance, _none: unknown, done: () => void): void => {
    registerSignIn(scope, gate)
    done()
  }
  await app.register(open, prefix)
  const guarded = (scope: FastifyInstance, _none: unknown, done: () => void): void => {
    guard(scope, gate, log)
    registerApi(scope, options.cluster, port.record)
    registerConsole(scope, { ...options, streams, feed })
    done()
  }
  await app.register(guarded, prefix)
}

function registerProbes(app: FastifyInstance, { readiness }: HttpServerOptions): void {
  const tags = ['probes']
  const live = { tags, summary: 'The event loop turns', security: [] }
  app.get('/livez', { schema: live }, (_request, reply) => reply.type('text/plain').send('ok\n'))
  const answers = { description: 'What was looked at', $ref: 'Readiness#' }
  const ready = {
    tags,
    summary: 'A member of the cluster whose listeners are open',
    security: [],
    response: { 200: answers, 503: answers },
  }
  app.get('/readyz', { schema: ready }, (_request, reply) => {
    const found = readiness()
    return reply.code(found.ready ? 200 : 503).send(found)
  })
  const hidden = { hide: true }
  app.get('/api/v1/openapi.json', { schema: hidden }, () => Promise.resolve(app.swagger()))
}

/** Nothing of the scope is for those who are neither administrators nor may look. */
function guard(scope: FastifyInstance, gate: Gate, log: HttpLog): void {
  scope.addHook('onRequest', async (request: FastifyRequest): Promise<void> => {
    const visitor = visitorFrom(request)
    const admitted = await admit(gate, visitor)
    remember(request, admitted)
    if (!visitor.isChange) return
    const { method, url, ip: remote } = request
    log.info({ user: admitted.user, remote, method, url }, 'changed over HTTP')
  })
}

function registerMetrics(scope: FastifyInstance, { metrics }: HttpServerOptions): void {
  const schema = { tags: ['metrics'], summary: 'Prometheus text' }
  scope.get('/metrics', { schema }, async (_request, reply) =>
    reply.type(metrics.contentType).send(await metrics.render()),
  )
}

function answerProblem(reply: FastifyReply, found: Problem): FastifyReply {
  // The console has a page to sign in; a browser would put a window of its own before it.
  const { 'x-requested-with': by, accept } = reply.request.headers
  const isPage = by === 'robust-console' || accept === 'text/event-stream'
  if (found.status === 401 && !isPage) {
    reply.header('www-authenticate', 'Basic realm="robust", charset="UTF-8"')
  }
  // Sent as a string: the route's schema of answers is not about errors.
  return reply.code(found.status).type(PROBLEM_TYPE).send(JSON.stringify(found))
}

function openApi(version: string) {
  const securitySchemes = {
    basic: { type: 'http', scheme: 'basic' },
    bearer: { type: 'http', scheme: 'bearer' },
  } as const
  const description =
    'Of the whole cluster; every broker answers. Errors are application/problem+json (RFC 9457). While there ' +
    'are no users, the loopback interface needs no credentials.'
  return {
    openapi: '3.1.0',
    info: { title: 'robust administration', version, description },
    components: { securitySchemes },
    security: [{ basic: [] }, { bearer: [] }],
  }
}

/** Schemas keep their names in the document; each has one. */
const refResolver = {
  buildLocalReference: ({ $id }: Record<string, unknown>) => String($id),
}
