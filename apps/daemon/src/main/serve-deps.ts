import type { TcpServer } from '../api/http/tcp-server';
import type { PublicTls } from '../modules/certificates/public-tls';
import type { startAddressesService } from '../modules/cluster/addresses/service';
import type { Fence } from '../modules/cluster/corruption/fence';
import type { JoinFailureHandler } from '../modules/cluster/join/failed-join';
import type { EtcdSupervisor } from '../modules/cluster/supervisor/etcd-supervisor';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import type { RunLog } from '../modules/cluster/supervisor/run-log';
import type { Host } from './host';
import type { ListenerHandlers } from './listeners';
import type { ReplicaContext } from './replica-context';
import type { RunOptions } from './run-options';

/** What `runReplica` passes to `serveReplica` and its startup steps once etcd has been spawned. */
export type ServeDeps = {
  readonly runLog: RunLog;
  /** Aborts when this run is stopping. */
  readonly signal: AbortSignal;
  readonly host: Host;
  readonly startRepositoryThread: RunOptions['startRepositoryThread'];
  readonly onJobKinds: RunOptions['onJobKinds'];
  readonly onServices: RunOptions['onServices'];
  readonly prepared: PreparedMember;
  readonly publicTls: Pick<PublicTls, 'certificate'>;
  readonly context: ReplicaContext;
  readonly supervisor: EtcdSupervisor;
  /** Stops etcd and prevents it from starting again on the current data. */
  readonly fenceReplica: (fence: Fence) => Promise<void>;
  readonly handlers: ListenerHandlers;
  readonly joinFailureHandler: JoinFailureHandler;
  readonly servers: readonly TcpServer[];
  /** True if the cluster admitted the current join in an earlier run. */
  readonly resumesJoin: boolean;
  readonly restartLocalEtcd: Parameters<typeof startAddressesService>[0]['restartLocalEtcd'];
};
