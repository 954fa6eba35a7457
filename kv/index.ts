/**
 * `quorate`: the replicated key-value store, locks, leader election, cron jobs and singleton actors.
 * docs/guarantees.md describes their behavior under failure.
 */
export type { ChangeFunction } from './bucket/operations/apply-change.ts';
export { Bucket } from './bucket/bucket.ts';
export type { BucketOptions } from './bucket/bucket.ts';
export type { Login as PostgresLogin, PostgresConfig } from './backends/postgres/config.ts';
export { POSTGRES_SCHEMA } from './backends/postgres/tables.ts';
export { CASPaxos } from './store/cas-paxos.ts';
export type { QueryFunction } from './store/cas-paxos.ts';
export { Cluster } from './node/cluster.ts';
export type { ClusterEvents } from './node/cluster.ts';
export type { BucketStatus, ClusterStatus, ConfigStatus, MemberStatus } from './membership/status.ts';
export type { ClusterOptions } from './membership/options.ts';
export type { RequestOptions } from './membership/ask.ts';
export type { BackendKind, Condition } from './membership/log-messages.ts';
export { defaultDataDir } from './storage/default-directory.ts';
export type { ReplicaStatus, StatusResult } from './store/instance-status.ts';
export { StateError, StoreError } from './errors.ts';
export type { OutcomeOfFailure, StoreErrorCode } from './errors.ts';
export type { Invalid } from './key.ts';
export { DEFAULT_BUCKET } from './bucket/operations/kv-options.ts';
export type {
  CommonOptions,
  GetOptions,
  KeysOptions,
  ScanOptions,
  Lifetimes,
  PutOptions,
  RegisterOptions,
  StatusOptions,
  WaitOptions,
  WatchOptions,
  WriteOptions,
} from './bucket/operations/kv-options.ts';
export type { Health } from './node/health.ts';
export type { HealthReason } from './node/log-messages.ts';
export type { HealthListen } from './node/health-server.ts';
export type { BucketMetrics, Metrics, PeerMetrics } from './node/metrics.ts';
export type { OperationCount } from './bucket/proposer/operation-counts.ts';
export { PauseUntil } from './node/pause-until.ts';
export type { HeldLock, HoldState, UnderLock } from './bucket/operations/holding.ts';
export { leader } from './coordination/leader.ts';
export type { LeaderInfo, Leadership } from './coordination/leader.ts';
export type { Hold } from './coordination/locks/hold.ts';
export type { LockOptions, WaitForLock, WithLockOptions } from './coordination/locks/options.ts';
export type { LockQueryOptions, LockRequestStatus, LockStatus } from './coordination/locks/query.ts';
export { withLock, withLocks } from './coordination/locks/with-lock.ts';
export type { LockedFunction } from './coordination/locks/with-lock.ts';
export { locks } from './coordination/locks/web-locks.ts';
export type {
  WebLock,
  WebLockCallback,
  WebLockInfo,
  WebLockMode,
  WebLockOptions,
  WebLocksSnapshot,
} from './coordination/locks/web-locks.ts';
export { PaxosKV } from './store/paxos-kv.ts';
export { Paxtor } from './coordination/paxtor.ts';
export { kv, type KvEntry } from './store/kv.ts';
export type {
  Failed,
  Found,
  GetResult,
  KeysResult,
  NotFound,
  PutResult,
  Refused,
} from './bucket/operations/results.ts';
export type { DashboardOptions, Dashboard } from './node/observer.ts';
export type { Job, ScheduledRun } from './coordination/cron/job.ts';
export { once } from './coordination/once.ts';
export type { ScheduleOptions } from './coordination/cron/options.ts';
export type { Outcome as TickOutcome } from './coordination/cron/record.ts';
export { cron } from './coordination/cron/cron.ts';
export type { Scheduled } from './coordination/cron/cron.ts';
export type { PastTick, RunningTick, ScheduleStatus } from './coordination/cron/status.ts';
export { Actor } from './actors/actor.ts';
export type {
  ActorClass,
  ActorEventOf,
  ActorFollowedSender,
  ActorMessageOptions,
  ActorMigrations,
  ActorSender,
  ActorState,
  ActorStub,
  SentMessage,
} from './actors/actor.ts';
export { actors } from './actors/actors.ts';
export type { Actors } from './actors/actors.ts';
export type { ActorEvent, ActorEventsOptions } from './actors/client/events.ts';
export type { MessageStatus } from './actors/client/follow.ts';
export type { ActorMetrics } from './actors/hosting/metrics.ts';
export type { RunCount } from './coordination/run-counts.ts';
export type { Listing } from './actors/client/listing.ts';
export type { ParkedMessage } from './actors/messages/parked.ts';
export type { Collection, RowKey, RowListOptions } from './actors/rows/collection.ts';
export type { ActorKeysOptions } from './actors/client/stored-actors.ts';
export type { ActorCallOptions, ActorFailure, ActorRate, ActorSendOptions, ActorsOptions } from './actors/options.ts';
export type { SqlRunner } from './actors/transactions/sql-transaction.ts';
export type { SingletonChildOptions } from './coordination/singletons/names.ts';
export type { SingletonOptions } from './coordination/singletons/options.ts';
export type { SingletonPlacement } from './coordination/singletons/placement.ts';
export type { SingletonSpec } from './coordination/singletons/spec.ts';
export { Versions } from './store/versions.ts';
export type { Version } from './store/versions.ts';
export { waitForBucket } from './bucket/operations/wait-for-bucket.ts';
export type { WatchEvent } from './store/watch/watcher.ts';
export type { GapReason } from './bucket/learner/learner.ts';
export { startQuorate } from './tools/start.ts';
export type { Quorate } from './node/quorate.ts';
export type { NodeBucket, QuorateOptions } from './node/quorate-options.ts';
export type { LogFields, Logger, LogLevel, LogMethods } from '../runtime/index.ts';
export type { Discovery } from './node/discovery.ts';
export type { StorageKind } from './storage/hard-state.ts';
export type { NodeName } from './paxos/messages.ts';
export type { Ready } from './node/ready.ts';
