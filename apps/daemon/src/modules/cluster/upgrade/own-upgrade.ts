/** What one replica does in an upgrade: when it has the turn, it chooses the program of the round and begins anew with it. Looks anew each time. */
import type { FoundEtcd, ProgramsNow } from '@quorate/core/cluster/programs';
import { attemptOf, isUpgrading, type Upgrade, type UpgradeRound } from '@quorate/core/cluster/upgrade';
import { toAppError } from '@quorate/core/errors/app-error';
import type { Failpoint } from '@quorate/kit/failpoint';
import type { Logger } from '@quorate/kit/logger';
import { type ChosenEtcd, type EtcdChoice, keepExecutable, readEtcdChoice, writeEtcdChoice } from './etcd-choice';
import type { UpgradeStore } from './store';

export type OwnUpgradeDeps = {
  readonly store: Pick<UpgradeStore, 'get'>;
  readonly dataDir: string;
  readonly memberId: () => string;
  /** The etcd of this replica; null while it does not answer. */
  readonly etcd: () => { readonly pid: number; readonly version: string } | null;
  readonly quorate: () => { readonly version: string } & Pick<ProgramsNow, 'isQuorateNew'>;
  readonly findEtcds: (named: readonly string[], signal: AbortSignal) => Promise<readonly FoundEtcd[]>;
  /** Throws why this replica would not come back. */
  readonly mayStart: (round: UpgradeRound, file: string | null, signal: AbortSignal) => Promise<void>;
  /** Has the host put this Quorate in place, which restarts this replica. False: it lies there already. Throws why it cannot. */
  readonly install: (version: string, attempt: string, signal: AbortSignal) => Promise<boolean>;
  /** Ends this run and begins another: `renew`, as a new process. */
  readonly restart: (how: 'again' | 'renew') => void;
  readonly failpoint: Failpoint;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
};

/** One turn. Resolves to the upgrade as it was read; null: there never was one. */
export const followUpgrade = async (deps: OwnUpgradeDeps, signal: AbortSignal): Promise<Upgrade | null> => {
  const upgrade = (await deps.store.get({ signal }))?.value ?? null;
  const round = upgrade?.rounds[upgrade.round];
  if (
    upgrade === null ||
    round === undefined ||
    !isUpgrading(upgrade) ||
    upgrade.held !== null ||
    upgrade.turn !== deps.memberId()
  )
    return upgrade;
  const running = deps.etcd();
  const choice = await readEtcdChoice(deps.dataDir);
  if (running === null || choice.failed?.attempt === attemptOf(upgrade) || hasProgram(deps, round, running.version))
    return upgrade;
  try {
    await takeTurn(deps, { upgrade, round, choice, running }, signal);
  } catch (error) {
    signal.throwIfAborted();
    const { message, hint } = toAppError(error);
    const why = `${message}. ${hint}`;
    deps.logger.warn({ ...round, reason: why }, 'failed to upgrade this replica; keeping the current version');
    await writeEtcdChoice(deps.dataDir, {
      ...choice,
      trial: null,
      failed: { attempt: attemptOf(upgrade), version: round.version, why },
    });
  }
  return upgrade;
};

const hasProgram = ({ quorate }: OwnUpgradeDeps, { program, version }: UpgradeRound, etcd: string): boolean =>
  program === 'etcd' ? etcd === version : quorate().version === version && !quorate().isQuorateNew;

type Turn = {
  readonly upgrade: Upgrade;
  readonly round: UpgradeRound;
  readonly choice: EtcdChoice;
  readonly running: { readonly pid: number; readonly version: string };
};

const takeTurn = async (
  deps: OwnUpgradeDeps,
  { upgrade, round, choice, running }: Turn,
  signal: AbortSignal,
): Promise<void> => {
  const found = await deps.findEtcds(upgrade.etcdFiles, signal);
  const before = await startableAgain(deps, { choice, running, found });
  if (round.program === 'quorate') {
    await deps.mayStart(round, null, signal);
    // etcd has rounds of its own: until then the new process starts the one that runs.
    await writeEtcdChoice(deps.dataDir, { ...choice, chosen: before, trial: null });
    if (await deps.install(round.version, attemptOf(upgrade), signal))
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
    trial: { attempt: attemptOf(upgrade), version: round.version, before },
    failed: null,
  });
  deps.failpoint('upgrade:chosen');
  deps.logger.info(
    { from: running.version, to: round.version, file: next.file },
    'restarting with a different etcd version',
  );
  deps.restart('again');
};

/** How to start the etcd again that runs: as now, where that still finds it; else from a copy. */
const startableAgain = async (
  { dataDir }: OwnUpgradeDeps,
  { choice, running, found }: Omit<Turn, 'upgrade' | 'round'> & { readonly found: readonly FoundEtcd[] },
): Promise<ChosenEtcd | null> => {
  const isThere = found.some(
    ({ from, file, version }) =>
      version === running.version && (choice.chosen === null ? from === 'configured' : file === choice.chosen.file),
  );
  return isThere ? choice.chosen : keepExecutable(dataDir, running);
};
