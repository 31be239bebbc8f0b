/**
 * A replica's own part in an upgrade: it reports its running and installed versions, and restarts with the installed
 * ones. The host operation `upgrade` decides when. See "Upgrades of Quorate" in ../../hosts/DESIGN.md.
 */
import type { Member } from '@quorate/core/cluster/member';
import { type Programs, ProgramsSchema } from '@quorate/core/cluster/programs';
import { AppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import type { RunningRelease } from '@quorate/host/running-release';
import type { ServiceContext } from '../../../platform/context';
import type { AccessService } from '../../access/access';

/** A host may have to read the installed programs from a cold disk. */
const REQUEST_TIMEOUT_MS = 10_000;
/** Gives responses that are in progress time to be sent before the replica restarts. */
const RESTART_AFTER_MS = 100;

type UpgradeContext = Pick<ServiceContext, 'client' | 'etcd' | 'isAgentReady' | 'isServing' | 'restart'> & {
  readonly access: Pick<AccessService, 'getBlockReason'>;
  readonly program: RunningRelease;
};

export type UpgradeDeps = {
  /** Throws if this replica would not start again after a restart. */
  readonly mayRestart: () => Promise<void>;
  /** Returns the etcd that a restart would start. Throws if it is missing, or cannot read this replica's data. */
  readonly requireCompatibleEtcd: () => Promise<{ readonly binary: string; readonly version: string }>;
};

export const createUpgradeService = (context: UpgradeContext, deps: UpgradeDeps) => {
  const { program } = context;
  const isServing = (): boolean => context.isServing() && context.access.getBlockReason() === null;
  /** Reports this replica's versions. Throws the reason if the replica is not ready, or would not start again. */
  const programs = async (signal: AbortSignal): Promise<Programs> => {
    if (!isServing()) throw new AppError('NOT_SAFE', { message: 'the host is starting or stopping' });
    if (!(await context.isAgentReady())) throw new AppError('NOT_SAFE', { message: 'its agent is not ready' });
    await deps.mayRestart();
    const { binary, version } = await deps.requireCompatibleEtcd();
    const next = await program.readNewVersion(signal);
    return {
      quorate: { running: QUORATE_VERSION, installed: next ?? QUORATE_VERSION, isNew: next !== null },
      etcd: { running: (await context.etcd.status({ signal })).version, installed: version, file: binary },
    };
  };
  return {
    isServing,
    programs,
    /** Requests the `programs` of any replica. Also throws `DAEMON_UNREACHABLE`. */
    fetchPrograms: async ({ isSelf, replicaUrl }: Member, signal: AbortSignal): Promise<Programs> => {
      if (isSelf) return programs(signal);
      const request = { url: replicaUrl ?? '', method: 'GET', path: '/v1/replica/programs' } as const;
      return context.client().call({ ...request, schema: ProgramsSchema, signal, timeoutMs: REQUEST_TIMEOUT_MS });
    },
    /** Restarts this replica. A new etcd alone needs no new process. */
    restart: ({ quorate }: Programs): void =>
      context.restart(quorate.isNew ? 'version-changed' : 'upgraded', RESTART_AFTER_MS),
  };
};
export type UpgradeService = ReturnType<typeof createUpgradeService>;
