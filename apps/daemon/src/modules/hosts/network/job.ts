/** The job `host.network`, which changes the networks of one or more hosts, one after the other. See DESIGN.md. */
import { type LanInput, TrialSecondsSchema } from '@quorate/core/api/host-networks';
import { networkKind } from '@quorate/core/api/networks';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { HostNetworkConfigSchema } from '@quorate/core/hosts/network/config';
import { isShuttingDown } from '@quorate/core/hosts/shutdown';
import { z } from 'zod';
import type { ServiceContext } from '../../../platform/context';
import type { CommittingRun } from '../../jobs/job-kind';
import type { JobsModule } from '../../jobs/module';
import type { HostLockStore } from '../../nodes/host-service/lock';
import type { ResourceService } from '../../resources/api/service';
import { toJobMutation } from '../../resources/api/writer';
import { createShutdownStore } from '../../resources/definitions/shutdown';
import { defineVmJobKind, isRetryableVmJobError } from '../../resources/vm-job';
import type { HaSuspension } from '../../vms/ha-suspension/operations';
import { type ChangeDeps, changeHost, revertHost } from './change-host';

export type JobDeps = ChangeDeps &
  Pick<ServiceContext, 'etcd' | 'generation'> & {
    readonly lock: HostLockStore;
    readonly queue: Pick<JobsModule['queue'], 'jobFactory'>;
    readonly networks: Pick<ResourceService<typeof networkKind>, 'create' | 'get'>;
    /** Stores the current report of a host. */
    readonly refresh: (name: string, signal: AbortSignal) => Promise<unknown>;
    readonly ha: Pick<HaSuspension, 'suspend' | 'waitUntilActive' | 'resume'>;
  };

export const NETWORK_JOB = 'host.network';
const JOB_TIMEOUT_MS = 24 * 3_600_000;

const PayloadSchema = z.object({
  /** The host, if the job concerns only one. Events and the task list show this field. */
  name: z.string().optional(),
  hosts: z.array(z.string()),
  change: z.union([
    z.object({ config: HostNetworkConfigSchema, baseRevision: z.string() }),
    z.object({ lanBridge: z.string() }),
  ]),
  /** The VM network to create for `lanBridge`, after every host has the bridge. */
  network: z.string().optional(),
  timeoutSeconds: TrialSecondsSchema,
  by: z.string(),
});
export type NetworkPayload = z.infer<typeof PayloadSchema>;

export const toLockHolder = (id: string, { name, by }: NetworkPayload) => ({
  id,
  by,
  purpose: name === undefined ? 'connection of VMs to the LAN' : `network change of ${name}`,
  isJob: true,
});

export const createNetworkJobKind = (deps: JobDeps) =>
  defineVmJobKind({
    kind: NETWORK_JOB,
    schema: PayloadSchema,
    timeoutMs: JOB_TIMEOUT_MS,
    run: (payload, run) =>
      runJob(deps, payload, run).catch((thrown: unknown) => {
        const error = toAppError(thrown);
        // The job has already waited for the host. HA must not stay suspended until a dead host returns.
        const isHostLost = error.code === 'HOST_SERVICE_UNREACHABLE';
        if (run.signal.aborted || (isRetryableVmJobError(error) && !isHostLost)) throw thrown;
        run.allowFailure('undo');
        throw toFinalError(error);
      }),
    undo: async (stored, run) => {
      if (!run.hasRun) return;
      const { hosts, timeoutSeconds } = PayloadSchema.parse(stored);
      await Promise.all(hosts.map((name) => revertHost(deps, { name, timeoutSeconds }, run)));
      await deps.ha.resume({ holder: toHaHolder(run.id) }, { signal: run.signal });
      await Promise.all(hosts.map((name) => deps.refresh(name, run.signal)));
    },
  });

/** Returns true if the VM network exists. Throws AppError `CONFLICT` if it does not use the bridge. */
export const hasLanNetwork = async (
  { networks }: Pick<JobDeps, 'networks'>,
  { bridge, network }: LanInput,
  signal: AbortSignal,
): Promise<boolean> => {
  const found = await networks
    .get(network, signal)
    .catch((error: unknown) => (isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error)));
  if (found === null || found.spec.bridge === bridge) return found !== null;
  throw new AppError('CONFLICT', {
    message: `the network ${network} already exists, and does not use the bridge ${bridge}`,
    hint: 'Choose another name for the network.',
  });
};

const toHaHolder = (jobId: string): string => `network-change/${jobId}`;

const toFinalError = ({ code, message, hint }: AppError): AppError =>
  new AppError(code, { message, hint, data: { isFinal: true } });

const runJob = async (deps: JobDeps, payload: NetworkPayload, run: CommittingRun): Promise<null> => {
  const { hosts, change, network, timeoutSeconds } = payload;
  const { signal } = run;
  const holder = toLockHolder(run.id, payload);
  await deps.lock.acquire(holder, signal);
  // An emergency shutdown does not wait for the lock, and it needs the network to stop the guests and the hosts.
  const requireNoShutdown = async () => {
    if (!isShuttingDown((await createShutdownStore(deps).read(signal)).shutdown)) return;
    throw new AppError('CLUSTER_SHUTTING_DOWN', {
      message: 'the network change was stopped, because the cluster is shutting down',
      hint: 'Repeat the change after the power-on.',
    });
  };
  for (const [index, name] of hosts.entries()) {
    const percent = hosts.length > 1 ? Math.floor((100 * index) / hosts.length) : null;
    const report = (message: string) => run.progress({ percent, message });
    const protectVms = async () => {
      report('suspending high availability');
      const hold = { holder: toHaHolder(run.id), reason: holder.purpose };
      await deps.ha.suspend(hold, { signal, actor: { name: payload.by } });
      // A node without heartbeats has already lost its connection, whatever this change does.
      await deps.ha.waitUntilActive({ signal, ignoresLostNodes: true }).catch((error: unknown) => {
        throw isAppError(error, 'TIMEOUT') ? toFinalError(error) : error;
      });
    };
    await changeHost(deps, { name, change, timeoutSeconds, protectVms, requireNoShutdown, report }, run);
    // The checks of the next host use this host's new addresses and MTU.
    await deps.refresh(name, signal);
  }
  await run.commit();
  if (network !== undefined && 'lanBridge' in change) {
    const bridge = change.lanBridge;
    const input = networkKind.createSchema.parse({ metadata: { name: network }, spec: { type: 'bridge', bridge } });
    if (!(await hasLanNetwork(deps, { bridge, network }, signal)))
      await deps.networks.create(input, toJobMutation(payload.by, signal));
  }
  await deps.ha.resume({ holder: toHaHolder(run.id) }, { signal });
  return null;
};
