/** Applies a network change as a trial, which is reverted unless it is committed in time. See DESIGN.md. */
import { createHash } from 'node:crypto';
import { AppError, errorChain } from '@quorate/core/errors/app-error';
import { withoutPrefixLength } from '@quorate/core/hosts/network/config';
import { findDrift } from '@quorate/core/hosts/network/drift';
import { listNicAddresses } from '@quorate/core/hosts/network/nics';
import { listChangedInterfaces } from '@quorate/core/hosts/network/plan';
import { renderNetworkFiles } from '@quorate/core/hosts/network/render';
import {
  type HostLink,
  type HostNetworkReport,
  isTrialOpen,
  MAX_PROBLEMS,
  type NetworkProbe,
  type NetworkTrial,
  type networkCalls,
} from '@quorate/core/hosts/network/report';
import { rejectProblems, requireValidNetwork } from '@quorate/core/hosts/network/validate';
import { CEPH_MONITOR_PORT } from '@quorate/core/storage/ceph';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { createMutex } from '@quorate/kit/mutex';
import type * as z from 'zod';
import { type NetworkFiles, type PendingTrial, withConfigFile } from './files';
import { followHardware, planHardwareChange } from './follow-hardware';
import type { NetworkSystem } from './system';

type Deps = {
  readonly files: NetworkFiles;
  readonly system: NetworkSystem;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Aborts when the service stops. */
  readonly signal: AbortSignal;
};
type ApplyInput = z.output<typeof networkCalls.applyNetwork.input>;
type RevertCause = NonNullable<NetworkTrial['revertCause']>;

/** The time for the response to `apply` to leave the host before the change can interrupt its connection. */
const RESPONSE_DELAY_MS = 500;
/** How long after the deadline systemd restarts this service, if the trial is still pending. */
const BACKSTOP_SECONDS = 30;
const RETRY_MS = 5_000;

/** Creates the operations on trials, and starts to revert a trial that an earlier process has left pending. */
export const startTrials = (deps: Deps) => {
  const { files, system, clock, logger, signal } = deps;
  const mutex = createMutex();
  const exclusive = <T>(run: () => Promise<T>) => mutex(run, signal);
  /** The trial that this process has applied completely. No other trial may be committed. */
  let appliedId: string | null = null;
  /** The trial whose configuration the kernel was seen to have. */
  let effectiveId: string | null = null;
  /** The last trial that was requested to be reverted. The request that starts it can arrive later. */
  let canceledId: string | null = null;

  const revert = (pending: PendingTrial, cause: RevertCause) => {
    appliedId = null;
    return revertTrial(deps, pending, cause);
  };
  const revertUntilDone = async (cause: RevertCause, id?: string): Promise<void> => {
    const attempt = async () => {
      const pending = await files.readPending();
      if (pending !== null && (id === undefined || id === pending.trial.id)) await revert(pending, cause);
    };
    while (!signal.aborted) {
      try {
        return await exclusive(attempt);
      } catch (error) {
        if (!signal.aborted) logger.error({ causes: errorChain(error) }, 'failed to revert the network change');
      }
      await clock.sleep(RETRY_MS, signal).catch(() => undefined);
    }
  };
  const runTrial = async (pending: PendingTrial, timeoutSeconds: number): Promise<void> => {
    const { id } = pending.trial;
    const expired = clock.sleep(1_000 * timeoutSeconds, signal).catch(() => undefined);
    try {
      await exclusive(async () => {
        await clock.sleep(RESPONSE_DELAY_MS, signal);
        if ((await files.readPending())?.trial.id !== id) return;
        await applyTrial(deps, pending);
        appliedId = id;
      });
    } catch (error) {
      logger.error({ id, causes: errorChain(error) }, 'failed to apply the network change');
      return revertUntilDone('failed', id);
    }
    await expired;
    await revertUntilDone('timeout', id);
  };
  const getFinished = async (id: string): Promise<NetworkTrial> => {
    const finished = await files.readFinished();
    if (finished?.id === id) return finished;
    throw new AppError('NOT_FOUND', { message: `the host has no network change with the ID ${id}` });
  };
  /** Runs `change` on the trial if it is pending. Otherwise returns how it has finished. */
  const withTrial = (id: string, change: (pending: PendingTrial) => Promise<NetworkTrial>) =>
    exclusive(async () => {
      const pending = await files.readPending();
      return pending?.trial.id === id ? change(pending) : getFinished(id);
    });

  const observe = watchHardware(deps, exclusive, revertUntilDone('restart'));
  return {
    observe,
    apply: (input: ApplyInput) =>
      exclusive(async () => {
        const report = await observeNetwork(deps);
        if (report.trial?.id === input.id) return report.trial;
        if (input.id === canceledId)
          throw new AppError('HOST_NETWORK_REVERTED', { message: 'the network change was canceled before it started' });
        const pending = await beginTrial(deps, input, report);
        void runTrial(pending, input.timeoutSeconds);
        return pending.trial;
      }),
    verify: (id: string) =>
      exclusive(async () => {
        const pending = await files.readPending();
        if (pending?.trial.id !== id) return { trial: await getFinished(id), links: [], problems: [] };
        const links = await system.observeLinks();
        const problems =
          appliedId === id ? await findProblems(deps, pending, links) : ['the change could not be applied'];
        if (problems.length === 0) effectiveId = id;
        return { trial: pending.trial, links, problems: problems.slice(0, MAX_PROBLEMS) };
      }),
    confirm: (id: string) => {
      // A confirmation shows that the host is reachable only if it has arrived over the new configuration.
      const isEffective = effectiveId === id;
      return withTrial(id, async (pending) => {
        if (!isEffective || appliedId !== id)
          throw new AppError('CONFLICT', {
            message: 'the network change has not taken effect yet',
            hint: 'Wait a few seconds, and confirm it again.',
          });
        const trial = { ...pending.trial, phase: 'confirmed' } as const;
        await files.writePending({ ...pending, trial });
        return trial;
      });
    },
    commit: (id: string) =>
      withTrial(id, async (pending) => {
        if (appliedId !== id) return revert(pending, 'failed');
        const trial = { ...pending.trial, phase: 'committed' } as const;
        await files.finish(trial);
        await system.disarm();
        logger.info({ id }, 'committed the network change');
        return trial;
      }),
    revert: (id: string) => {
      canceledId = id;
      return withTrial(id, (pending) => revert(pending, 'requested'));
    },
  };
};

/** Returns the function that reports the network. After `reverted`, it first follows renamed and replaced NICs. */
const watchHardware = (deps: Deps, exclusive: (run: () => Promise<void>) => Promise<void>, reverted: Promise<void>) => {
  const { system, logger, signal } = deps;
  let hasNics = false;
  const warn = (error: unknown) => {
    if (!signal.aborted) logger.warn({ causes: errorChain(error) }, 'failed to update the files of the managed NICs');
  };
  const observe = async (): Promise<HostNetworkReport> => {
    const report = await observeNetwork(deps);
    if (!hasNics || (await planHardwareChange(deps, report)) === null) return report;
    await exclusive(async () => followHardware(deps, await observeNetwork(deps))).catch(warn);
    return observeNetwork(deps);
  };
  // A host with a new card is unreachable, so no request would start the first update.
  const start = async () => {
    await reverted;
    await system.waitForNics(signal);
    hasNics = true;
    if ((await deps.files.readConfig()).interfaces.length > 0) await observe();
  };
  void start().catch(warn);
  return observe;
};

/** An unchanged interface counts only if this change has broken it. */
const findProblems = async (deps: Deps, pending: PendingTrial, links: readonly HostLink[]): Promise<string[]> => {
  const { config, previous, storageProbes } = pending;
  const changed = listChangedInterfaces(previous, config);
  const drift = config.interfaces.flatMap((entry) => {
    const known = changed.includes(entry.name) ? [] : findDrift(config, entry, previous.links);
    return findDrift(config, entry, links).filter((problem) => !known.includes(problem));
  });
  if (drift.length > 0) return drift;
  const failures = await runProbes(deps, storageProbes);
  return failures.flatMap((failure) => (failure === null ? [] : `the host uses a storage server, but ${failure}`));
};

const runProbes = ({ system, signal }: Deps, probes: readonly NetworkProbe[]) =>
  Promise.all(probes.map((probe) => system.runProbe(probe, signal)));

/** systemd-networkd would apply the file to a device that the report omits, and a revert could not restore it. */
const requireFreeNames = async ({ system }: Deps, { config }: ApplyInput, report: HostNetworkReport) => {
  const known = [...report.links, ...report.config.interfaces].map(({ name }) => name);
  const added = config.interfaces.map(({ name }) => name).filter((name) => !known.includes(name));
  const isTaken = await Promise.all(added.map(system.hasDevice));
  const taken = added.filter((_, index) => isTaken[index]);
  rejectProblems(taken.map((name) => `${name} is the name of a device that Quorate cannot manage`));
};

const observeNetwork = async ({ files, system }: Deps): Promise<HostNetworkReport> => {
  const [links, readOnly] = await Promise.all([system.observeLinks(), system.findReadOnlyReasons()]);
  // The trial is read last, so that the files of a trial that starts in between are not reported as committed.
  const stored = await files.readConfig();
  const pending = await files.readPending();
  const config = pending?.previous.config ?? stored;
  const revision = createHash('sha256').update(JSON.stringify(config)).digest('hex').slice(0, 16);
  return { links, config, revision, trial: pending?.trial ?? (await files.readFinished()), readOnly };
};

const beginTrial = async (deps: Deps, input: ApplyInput, report: HostNetworkReport): Promise<PendingTrial> => {
  const { id, config, baseRevision, needsConfirmation, timeoutSeconds } = input;
  if (isTrialOpen(report.trial))
    throw new AppError('CONFLICT', {
      message: 'another network change of this host is in progress',
      hint: 'Wait until it is committed or reverted.',
    });
  if (report.revision !== baseRevision)
    throw new AppError('CONFLICT', {
      message: "the host's network configuration has changed since the preview",
      hint: 'Review the current configuration, and repeat your change.',
    });
  requireValidNetwork(config, report);
  await requireFreeNames(deps, input, report);
  // The host's own Ceph monitor follows a new address, so it never responds at the old one again.
  const own = report.links.flatMap(({ addresses }) => addresses.map(withoutPrefixLength));
  const candidates = (await deps.system.listStorageProbes()).filter(
    (probe) => !(probe.kind === 'tcp' && probe.port === CEPH_MONITOR_PORT && own.includes(probe.address)),
  );
  const failures = await runProbes(deps, candidates);
  const expiresAt = new Date(deps.clock.now() + 1_000 * timeoutSeconds).toISOString();
  const previous = { config: report.config, links: report.links };
  const pending: PendingTrial = {
    v: 1,
    trial: { id, phase: 'pending', needsConfirmation, expiresAt },
    config,
    previous,
    storageProbes: candidates.filter((_, index) => failures[index] === null),
  };
  await deps.system.arm(timeoutSeconds + BACKSTOP_SECONDS);
  await deps.files.begin(pending);
  return pending;
};

const applyTrial = async ({ files, system, logger }: Deps, { trial, config, previous }: PendingTrial) => {
  const nics = listNicAddresses(config, previous.links, await files.readNics());
  const rendered = withConfigFile(renderNetworkFiles(config, previous.links, nics), config, nics);
  const transition = { from: previous.config, to: config, original: [] };
  await system.converge(transition, (touched) => files.replace(rendered, touched));
  logger.info({ id: trial.id, expiresAt: trial.expiresAt }, 'applied a network change as a trial');
};

const revertTrial = async ({ files, system, logger }: Deps, pending: PendingTrial, revertCause: RevertCause) => {
  const saved = await files.readPrevious();
  const transition = { from: pending.config, to: pending.previous.config, original: pending.previous.links };
  await system.converge(transition, (touched) => files.replace(saved, touched));
  const trial = { ...pending.trial, phase: 'reverted', revertCause } as const;
  await files.finish(trial);
  await system.disarm();
  logger.warn({ id: trial.id, revertCause }, 'reverted the network change');
  return trial;
};
