/**
 * The contracts between processes: generated messages and services, links for what is sent all the time, what
 * every gRPC server offers, and the settings that can be changed at run time.
 */

export { type AuditEntry, actorMetadata, type Caller, callerOf } from './audit.ts'
export { CallLink, HEARTBEATS_LINK, type LinkedCall, STATUS_LINK } from './call-link.ts'
export {
  CHANGES_LINK,
  ChangeClient,
  type ChangeClientOptions,
  ChangeError,
} from './change-client.ts'
export * as admin from './gen/admin.ts'
export * as broker from './gen/broker.ts'
export * as control from './gen/control.ts'
export * as health from './gen/health.ts'
export * as placement from './gen/placement.ts'
export * as raft from './gen/raft.ts'
export * as storage from './gen/storage.ts'
export { GROUP_CONFIG_NAMES } from './group-configs.ts'
export {
  isEveryInterface,
  isLoopbackInterface,
  LOOPBACK,
  refusalOfInternal,
} from './internal-host.ts'
export { type BrokerPage, type JoinedPage, joinPages } from './joined-page.ts'
export { PACKET_BYTES_LIMIT } from './limit-settings.ts'
export { type DialOptions, dialLink } from './link/dial-link.ts'
export { FrameMemory } from './link/frame-memory.ts'
export { SERVICE_KIND_MIN } from './link/frames.ts'
export {
  LinkBrokenError,
  type LinkHello,
  type LinkIdentity,
  LinkRefusedError,
} from './link/hello.ts'
export type { Link, LinkEvents } from './link/link.ts'
export { type LinkService, listenOnSharedPort, type SharedPort } from './link/shared-port.ts'
export {
  PERMISSION_ACTIONS,
  PERMISSION_SUBJECTS,
  type Permission,
  type PermissionAction,
  type PermissionSubject,
  permissionName,
  USER_KINDS,
  userOfResource,
} from './permissions.ts'
export { keepPrivate } from './private-files.ts'
export {
  type ProbeCheck,
  type ProbeServer,
  type ProbeServerOptions,
  serveProbes,
} from './probe-server.ts'
export {
  isQueueSetting,
  QUEUE_SETTINGS,
  type QueueConfig,
  type QueueSettingName,
  type QueueValue,
  queueValue,
  refusalOfQueue,
} from './queues.ts'
export { SaturatingWriter } from './saturating-writer.ts'
export {
  isSettingName,
  parseSettingText,
  refusalOfSetting,
  SETTINGS,
  type SettingName,
  type SettingSchema,
  type SettingValue,
  settingValue,
  shownSetting,
  withoutPasswords,
} from './settings.ts'
export type { ServingStatus } from './standard-services.ts'
export {
  SILENT_SHARD,
  STORAGE_TROUBLE,
  serveHealthAndReflection,
  statusDetails,
} from './standard-services.ts'
export { everyOnGrid, type Ticker, untilGridMs } from './time-grid.ts'
export {
  bytesOf,
  certifyKey,
  createAuthority,
  digestOf,
  issueCertificate,
  type KeyPair,
  keepCertificate,
  replaceFile,
} from './tls/authority.ts'
export { accessRules, type Callers, serverAccess } from './tls/callers.ts'
export { AUTHORITY_KEY, isRole, type PeerIdentity, type PeerRole, ROLES } from './tls/identity.ts'
export {
  CertificateError,
  InternalTls,
  type InternalTlsConfig,
  openInternalTls,
  type PeerSecurity,
  PLAIN,
} from './tls/internal-tls.ts'
export { enroll, type JoinToken, readToken, writeToken } from './tls/join.ts'
export { type OnRefused, seldom } from './tls/refusals.ts'
export {
  extendCertificate,
  isRenewalDue,
  issuersIn,
  keepIssuers,
  renewHere,
  updateIssuers,
} from './tls/renewal.ts'
export {
  isTopicSetting,
  refusalOfTopic,
  TOPIC_SETTINGS,
  type TopicConfig,
  type TopicSettingName,
  type TopicValue,
  topicValue,
} from './topics.ts'
export { fittedUsage } from './usage.ts'
