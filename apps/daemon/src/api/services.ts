/**
 * What the edges (tRPC, REST, replica listener, admin socket) are given: the names of what the rooms of `services` offer, put together in `main/rooms.ts`.
 * Every method throws AppError only.
 */

import type { ClusterStatus, MemberList, SimulateInput, SimulateOutput } from '@quorate/core/api/cluster';
import type { EventsMessage } from '@quorate/core/api/events';
import type { MetricsOutput } from '@quorate/core/api/metrics';
import type { SettingsOutput } from '@quorate/core/api/settings';
import type { AppError } from '@quorate/core/errors/app-error';
import type { PeerConnections } from '@quorate/core/join/wire';
import type { AccessRoom } from '../modules/access/access';
import type { ActiveRoom } from '../modules/cluster/virtual-ip/service';
import type { AddressesRoom } from '../modules/cluster/addresses/service';
import type { AlertsRoom } from '../modules/cluster/alerts/service';
import type { AuditRoom } from '../platform/audit/service';
import type { PolicyEditor } from '../modules/backup/snapshots/edit-policy';
import type { BackupsForPeople } from '../modules/backup/snapshots/service';
import type { openForPeer } from '../modules/backup/snapshots/transfers';
import type { Browse } from '../modules/backup/browse/browse';
import type { CertsRoom } from '../modules/cluster/certificates/service';
import type { RecoveryKits } from '../modules/cluster/certificates/recovery-kit';
import type { Consoles } from '../modules/compute/consoles/service';
import type { CorruptionRoom } from '../modules/cluster/corruption/service';
import type { DiagnosticsRoom } from '../modules/cluster/diagnostics/service';
import type { DutiesRoom } from '../modules/cluster/duties/service';
import type { EventLog } from '../platform/events/event-log';
import type { Files } from '../modules/data/files/files';
import type { FilesRoom } from '../modules/data/files/service';
import type { Health } from '../modules/cluster/health/check-health';
import type { ExternalWorkers } from '../modules/jobs/external-workers/external-workers';
import type { JobsService } from '../modules/jobs/queue/jobs-service';
import type { QueueSettings } from '../modules/jobs/queue/queue-settings';
import type { HostJoin } from '../modules/cluster/join/host-join';
import type { JoinRoom } from '../modules/cluster/join/service';
import type { PullIn } from '../modules/cluster/join/pull-in';
import type { JoinTokens } from '../modules/cluster/join/tokens';
import type { KvRoom } from '../modules/data/kv/service';
import type { MaintenanceRoom } from '../modules/cluster/database/service';
import type { MembershipRoom } from '../modules/cluster/membership/service';
import type { Rejoins } from '../modules/cluster/membership/rejoins';
import type { NetworksRoom } from '../modules/compute/networks/service';
import type { NodesRoom } from '../modules/compute/nodes/service';
import type { OnceRoom } from '../platform/idempotency/service';
import type { OutwardRoom } from '../modules/cluster/suspension/outward-room';
import type { PoolsRoom } from '../modules/compute/pools/service';
import type { WriteWindow } from '../platform/backpressure/write-window';
import type { RecordRestores } from '../modules/backup/record-restore/record-restore';
import type { RecoveryRoom } from '../modules/backup/recovery/recovery-room';
import type { RestoreRoom } from '../modules/backup/restore/restore-room';
import type { Schedules } from '../modules/jobs/schedules/schedules';
import type { Upgrades, UpgradesForPeople } from '../modules/cluster/upgrade/service';
import type { VmBackupsRoom } from '../modules/compute/backups/service';
import type { VmsRoom } from '../modules/compute/vms/service';

/** Who a caller is, how people sign in, who may exist. */
export type AccessPorts = Pick<AccessRoom, 'account' | 'apiTokens' | 'authenticate' | 'session' | 'sessions' | 'users'>;

export type ApiServices = AccessPorts & {
  readonly active: Pick<ActiveRoom, 'fence' | 'notice' | 'requireActive'>;
  readonly alerts: Omit<AlertsRoom, 'watch'>;
  readonly audit: Pick<AuditRoom, 'export' | 'list' | 'verify'>;
  readonly backupPolicy: PolicyEditor;
  readonly backups: BackupsForPeople;
  readonly browse: Browse;
  readonly ca: Pick<CertsRoom['ca'], 'abort' | 'resume' | 'rotation' | 'start' | 'successorOf' | 'trusted'>;
  readonly certificates: Pick<CertsRoom, 'list'>;
  readonly cluster: ClusterPort;
  readonly clusterKey: Pick<CertsRoom['clusterKey'], 'rotation' | 'start'>;
  readonly consoles: Consoles;
  readonly database: Pick<MaintenanceRoom, 'reclaim' | 'reclaimState' | 'untilRoom' | 'usage'>;
  readonly diagnostics: Pick<DiagnosticsRoom, 'hosts' | 'log' | 'trends'>;
  readonly duties: Pick<DutiesRoom, 'beginMaintenance' | 'endMaintenance' | 'failoverSafe' | 'rebootSafe' | 'restartMember' | 'setMember'>;
  readonly events: Pick<EventLog, 'list'> & {
    /** The newest events, or those behind `lastEventId`, then each further one, until the signal aborts. */
    readonly follow: (lastEventId: string | null, signal: AbortSignal) => AsyncIterable<{ readonly id: string; readonly message: EventsMessage }>;
  };
  readonly files: Files;
  readonly networks: Pick<NetworksRoom, 'create' | 'get' | 'list' | 'remove' | 'setRules'>;
  readonly images: PoolsRoom['images'];
  readonly pools: PoolsRoom['pools'];
  readonly vmBackups: VmBackupsRoom['forPeople'];
  readonly vms: VmsRoom['vms'];
  readonly health: { readonly check: (signal: AbortSignal) => Promise<Health> };
  /** This replica as a host that another cluster asks to join it. */
  readonly host: HostJoin;
  readonly jobs: JobsService;
  readonly kv: KvRoom;
  /** How old a read from this replica alone may be now; null: not known. */
  readonly maxAgeMs: () => number | null;
  /** Figures over time, from the memory of this replica. */
  readonly metrics: {
    readonly history: (span: '30m' | '24h') => MetricsOutput;
    /** For monitoring: the Prometheus text format. */
    readonly exposition: () => Promise<{ readonly contentType: string; readonly text: string }>;
  };
  readonly mutations: MutationsPort;
  readonly nodes: NodesRoom['forPeople'];
  /** This cluster, asking a fresh host to join it. */
  readonly pullIn: PullIn;
  readonly queues: QueueSettings;
  readonly recordRestore: RecordRestores;
  readonly recovery: Pick<RecoveryRoom, 'apply' | 'plan' | 'report' | 'status' | 'undo'>;
  readonly recoveryKit: RecoveryKits;
  readonly rejoins: Pick<Rejoins, 'decide' | 'list'>;
  readonly restore: Pick<RestoreRoom, 'abort' | 'apply' | 'plan' | 'status' | 'undo'>;
  readonly schedules: Schedules;
  readonly settings: { readonly show: () => SettingsOutput };
  readonly tokens: JoinTokens;
  readonly upgrade: UpgradesForPeople;
  readonly workers: ExternalWorkers;
  /** The window of writes that callers may have waiting at this replica. */
  readonly writes: Pick<WriteWindow, 'enter'>;
};

export type ClusterPort = Pick<
  MembershipRoom,
  'demoteMember' | 'previewLeadership' | 'previewRemoval' | 'promoteMember' | 'removeMember' | 'transferLeadership'
> & {
  /** Present view of this replica; from memory, no etcd call, also without quorum. */
  readonly status: () => ClusterStatus;
  /** The present view at once, then each changed one, until the signal aborts. */
  readonly watch: (signal: AbortSignal) => AsyncIterable<ClusterStatus>;
  readonly members: () => MemberList;
  readonly rebuildMember: CorruptionRoom['rebuild'];
  /** `down` holds ids or names, `links` pairs of them. */
  readonly simulate: (input: SimulateInput) => SimulateOutput;
  readonly takeOver: OutwardRoom['takeOver'];
};

/** Every change happens once, and is written down. */
export type MutationsPort = Pick<OnceRoom, 'run'> &
  Pick<AuditRoom, 'auditText' | 'refused'> & {
    /** Why no change can be taken in for a moment; null, or absent: they can. */
    readonly refusal?: () => AppError | null;
  };

/** What joiners and other replicas ask on the replica listener. */
export type ReplicaPort = JoinRoom['peers'] & {
  readonly caSuccessor: CertsRoom['ca']['successorOf'];
  readonly defragment: MaintenanceRoom['defragment'];
  readonly fileBytes: FilesRoom['peers']['fileBytes'];
  readonly fileHoldings: FilesRoom['peers']['fileHoldings'];
  readonly fitness: DutiesRoom['fitness'];
  readonly givenProgram: Upgrades['givenProgram'];
  readonly handOver: MembershipRoom['handOver'];
  readonly hash: CorruptionRoom['peers']['hash'];
  readonly log: DiagnosticsRoom['ownLog'];
  readonly peerConnections: (asker: { readonly memberName: string }) => Promise<PeerConnections>;
  readonly programs: Upgrades['programs'];
  readonly rebuild: CorruptionRoom['peers']['rebuild'];
  readonly rejoin: Rejoins['ask'];
  readonly restart: DutiesRoom['restartFor'];
  readonly releaseActive: ActiveRoom['releaseFor'];
  readonly rotationKey: CertsRoom['ca']['keyFor'];
  /** A snapshot that lies on this replica, for one that pulls a copy. Throws NOT_FOUND. */
  readonly snapshot: (name: string) => ReturnType<typeof openForPeer>;
  readonly trends: DiagnosticsRoom['ownTrends'];
  readonly tunnel: MembershipRoom['tunnelFor'];
  readonly vitals: DiagnosticsRoom['ownVitals'];
  readonly whereabouts: AddressesRoom['hear'];
};
/** What hosts that run machines ask there. */
export type NodesPort = NodesRoom['door'];
/** What replicas ask of each other about a restore of the whole cluster. */
export type RestoreReplicaPort = Pick<RestoreRoom, 'applyHere' | 'fileFor' | 'obey' | 'planHere' | 'progress' | 'readiness'>;
/** What survivors ask of each other about a lost quorum. */
export type RecoveryReplicaPort = Pick<RecoveryRoom, 'obey' | 'view'>;

/** Only on the admin socket. */
export type LocalPort = {
  /** Ends this run of the replica and starts it again with the configuration as it is now (used by `quorated join`). */
  readonly restart: () => void;
  /** Throws why this replica would not come back from a restart. */
  readonly mayRestart?: () => Promise<void>;
  readonly state: () => LocalState;
  /** For replicas that do not find each other. Null until the listeners are open. */
  readonly addresses?: () => Pick<AddressesRoom, 'find'> | null;
};

/** What `quorated` commands on this host learn from the running daemon, also while it joins or waits for etcd. */
export type LocalState = {
  readonly pid: number;
  readonly stage: 'starting' | 'joining' | 'serving' | 'stopping' | 'failed' | 'waiting';
  readonly memberName: string;
  readonly dataDir: string;
  /** One line per step of the present stage, oldest first. */
  readonly log: readonly string[];
  readonly error: { readonly code: string; readonly message: string; readonly hint: string } | null;
};
