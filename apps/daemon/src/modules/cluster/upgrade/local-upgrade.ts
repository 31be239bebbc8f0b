/**
 * A replica's own part in a rolling upgrade. When the upgrade record selects this replica (`restartingId`), the replica
 * switches to the etcd or Quorate version of the current round and restarts. Each call reads the state again, so it is
 * safe to repeat.
 */
import type { FoundEtcd, ProgramStatus } from '@quorate/core/cluster/programs';
import { getUpgradeAttemptId, isUpgrading, type Upgrade, type UpgradeRound } from '@quorate/core/cluster/upgrade';
import { toAppError } from '@quorate/core/errors/app-error';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import {
  type ChosenEtcd,
  type EtcdChoice,
  readEtcdChoice,
  saveRunningExecutable,
  writeEtcdChoice,
} from './etcd-choice';
import type { UpgradeStore } from './store';

/** An upper bound on the size of an etcd binary. */
const ETCD_BINARY_BYTES = 64 * 2 ** 20;

export type LocalUpgradeDeps = {
  readonly store: Pick<UpgradeStore, 'get'>;
  readonly dataDir: string;
  readonly memberId: () => string;
  /** Returns the local etcd's process ID and version, or null while etcd does not respond. */
  readonly etcd: () => { readonly pid: number; readonly version: string } | null;
  readonly quorate: () => { readonly version: string } & Pick<ProgramStatus, 'isQuorateNew'>;
  readonly findEtcdBinaries: (named: readonly string[], signal: AbortSignal) => Promise<readonly FoundEtcd[]>;
  /** Throws `DISK_FULL` unless this many bytes can be written to `dataDir`. */
  readonly requireSpace: (bytes: number) => Promise<void>;
  /** Throws if this replica would fail to start again. */
  readonly mayStart: (round: UpgradeRound, file: string | null, signal: AbortSignal) => Promise<void>;
  /**
   * Has the host install this Quorate version, which restarts the replica. Resolves to false if the version is already
   * installed, and throws if it cannot be installed.
   */
  readonly install: (version: string, attempt: string, signal: AbortSignal) => Promise<boolean>;
  /** Restarts the replica: within this process (`again`), or as a new process (`renew`). */
  readonly restart: (mode: 'again' | 'renew') => void;
  readonly failpoint: Failpoint;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};

/**
 * Upgrades this replica if it is selected and not yet upgraded. Resolves to the upgrade record, or to null if the
 * cluster has never been upgraded.
 */
export const upgradeIfSelected = async (deps: LocalUpgradeDeps, signal: AbortSignal): Promise<Upgrade | null> => {
  const upgrade = (await deps.store.get({ signal }))?.value ?? null;
  const round = upgrade?.rounds[upgrade.round];
  if (
    upgrade === null ||
    round === undefined ||
    !isUpgrading(upgrade) ||
    upgrade.held !== null ||
    upgrade.restartingId !== deps.memberId()
  )
    return upgrade;
  const running = deps.etcd();
  const choice = await readEtcdChoice(deps.dataDir);
  if (
    running === null ||
    choice.failed?.attempt === getUpgradeAttemptId(upgrade) ||
    runsTargetVersion(deps, round, running.version)
  )
    return upgrade;
  try {
    await switchVersion(deps, { upgrade, round, choice, running }, signal);
  } catch (error) {
    signal.throwIfAborted();
    const { message, hint } = toAppError(error);
    const reason = `${message}. ${hint}`;
    deps.logger.warn({ ...round, reason }, 'failed to upgrade this replica; keeping the current version');
    await writeEtcdChoice(deps.dataDir, {
      ...choice,
      trial: null,
      failed: { attempt: getUpgradeAttemptId(upgrade), version: round.version, reason },
    });
  }
  return upgrade;
};

const runsTargetVersion = ({ quorate }: LocalUpgradeDeps, { program, version }: UpgradeRound, etcd: string): boolean =>
  program === 'etcd' ? etcd === version : quorate().version === version && !quorate().isQuorateNew;

type LocalUpgradeStep = {
  readonly upgrade: Upgrade;
  readonly round: UpgradeRound;
  readonly choice: EtcdChoice;
  readonly running: { readonly pid: number; readonly version: string };
};

const switchVersion = async (
  deps: LocalUpgradeDeps,
  { upgrade, round, choice, running }: LocalUpgradeStep,
  signal: AbortSignal,
): Promise<void> => {
  const found = await deps.findEtcdBinaries(upgrade.etcdFiles, signal);
  const before = await preserveRunningEtcd(deps, { choice, running, found });
  if (round.program === 'quorate') {
    await deps.mayStart(round, null, signal);
    // etcd is upgraded in separate rounds, so the new process must start the etcd version that is running now.
    await writeEtcdChoice(deps.dataDir, { ...choice, chosen: before, trial: null });
    if (await deps.install(round.version, getUpgradeAttemptId(upgrade), signal))
      return deps.logger.info(round, 'waiting for the host to install the new Quorate release');
    deps.logger.info(round, 'restarting with the new Quorate release');
    return deps.restart('renew');
  }
  const next = found.find(({ version }) => version === round.version);
  if (next === undefined) throw new Error(`etcd ${round.version} is no longer installed on this host`);
  await deps.mayStart(round, next.file, signal);
  const chosen = next.from === 'configured' ? null : { file: next.file, version: round.version, from: next.from };
  await writeEtcdChoice(deps.dataDir, {
    chosen,
    trial: { attempt: getUpgradeAttemptId(upgrade), version: round.version, before },
    failed: null,
  });
  deps.failpoint('upgrade:chosen');
  deps.logger.info(
    { from: running.version, to: round.version, file: next.file },
    'restarting with a different etcd version',
  );
  deps.restart('again');
};

/**
 * Returns a choice that starts the running etcd version again: the current choice if it still resolves to that version,
 * and otherwise a saved copy of the running binary.
 */
const preserveRunningEtcd = async (
  { dataDir, requireSpace }: LocalUpgradeDeps,
  { choice, running, found }: Omit<LocalUpgradeStep, 'upgrade' | 'round'> & { readonly found: readonly FoundEtcd[] },
): Promise<ChosenEtcd | null> => {
  const isStillInstalled = found.some(
    ({ from, file, version }) =>
      version === running.version && (choice.chosen === null ? from === 'configured' : file === choice.chosen.file),
  );
  if (isStillInstalled) return choice.chosen;
  await requireSpace(ETCD_BINARY_BYTES);
  return saveRunningExecutable(dataDir, running);
};
