/** Changes the network of one host: starts a trial, verifies it, and commits it. See DESIGN.md. */
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { NetworkPlan } from '@quorate/core/hosts/network/plan';
import { isTrialOpen, type NetworkTrial } from '@quorate/core/hosts/network/report';
import { REVERT_CAUSES } from '@quorate/core/hosts/network/text';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import type { CommittingRun, JobRun } from '../../jobs/job-kind';
import { canVerify, listChecks, runChecks } from './checks';
import { chooseWitnesses, type NetworkChange, type PeersDeps, planChange, readNeighborhood } from './peers';

export type ChangeDeps = PeersDeps & Pick<ServiceContext, 'clock'>;

type HostChange = {
  readonly name: string;
  readonly change: NetworkChange;
  readonly timeoutSeconds: number;
  /** Ensures that no VM is powered off if the host loses its connection to the cluster or to a storage pool. */
  readonly protectVms: () => Promise<void>;
  /** Throws `CLUSTER_SHUTTING_DOWN` during a cluster shutdown. */
  readonly requireNoShutdown: () => Promise<void>;
  readonly report: (message: string) => void;
};
/** `excused` has the keys of the checks that already failed before the change. */
type Baseline = { readonly witnessNames: readonly string[]; readonly excused: ReadonlySet<string> };

const POLL_MS = 1_000;
/** After its deadline, a host needs time to revert the change, or to boot, and to reconnect. */
const RETURN_WAIT_SECONDS = 120;
const ROUND_TIMEOUT_MS = 30_000;
const MAX_QUOTED_PROBLEMS = 3;

/**
 * Runs or resumes the change. The trial has the ID of the job.
 *
 * @throws AppError `HOST_NETWORK_REVERTED`, `HOST_SERVICE_UNREACHABLE`, `CLUSTER_SHUTTING_DOWN`, and the errors of
 *   `planChange`.
 */
export const changeHost = async (deps: ChangeDeps, request: HostChange, run: CommittingRun): Promise<void> => {
  const { name, timeoutSeconds } = request;
  const { id, signal } = run;
  const observe = () => deps.calls(name).call('observeNetwork', {}, signal);
  // An earlier attempt may have started a trial that has disconnected the host.
  const report = await (run.attempt > 1 ? retryWhileUnreachable(deps, { timeoutSeconds, signal }, observe) : observe());
  if (report.trial?.id === id) {
    // The results from before the change are lost, so every check must pass, including those of offline hosts.
    const others = (await deps.listHosts(signal)).filter((host) => host.name !== name);
    const witnessNames = report.trial.needsConfirmation ? [] : chooseWitnesses(others);
    return finishTrial(deps, { ...request, witnessNames, excused: new Set() }, run);
  }
  const neighborhood = await readNeighborhood(deps, { name }, signal);
  const plan = planChange(deps, request.change, { ...neighborhood, report });
  if (plan === null || plan.changes.length === 0) return run.log(`${name} already has this configuration.`);
  logPlan(plan, run);
  await request.requireNoShutdown();
  await request.protectVms();

  request.report(`testing the connections of ${name}`);
  const checks = listChecks(neighborhood, report.links);
  const suspects = await runChecks(deps.calls, checks, signal);
  // One lost packet must not exempt a path from the verification.
  const repeated = checks.filter(({ key }) => suspects.some((failed) => failed.key === key));
  const failed = await runChecks(deps.calls, repeated, signal);
  for (const { message } of failed) run.log(`Not verified, because it fails before the change: ${message}.`);
  const excused = new Set(failed.map(({ key }) => key));
  const needsConfirmation = !canVerify(neighborhood, excused);

  request.report(`applying the change on ${name}`);
  const input = { id, config: plan.config, baseRevision: plan.baseRevision, needsConfirmation, timeoutSeconds };
  await retryWhileUnreachable(deps, { timeoutSeconds, signal }, async () => {
    // The suspension of HA, the checks and the retries can take minutes.
    await request.requireNoShutdown();
    return deps.calls(name).call('applyNetwork', input, signal);
  });
  const witnessNames = neighborhood.witnesses.map((peer) => peer.name);
  await finishTrial(deps, { ...request, witnessNames, excused }, run);
};

/** Reverts the job's trial on a host, if it is open. A host that stays unreachable reverts it without this call. */
export const revertHost = async (
  deps: ChangeDeps,
  { name, timeoutSeconds }: Pick<HostChange, 'name' | 'timeoutSeconds'>,
  { id, signal }: JobRun,
): Promise<void> => {
  const revert = () => deps.calls(name).call('revertNetwork', { id }, signal);
  await retryWhileUnreachable(deps, { timeoutSeconds, signal, extraSeconds: 0 }, revert).catch(() =>
    signal.throwIfAborted(),
  );
};

const logPlan = ({ host, changes }: NetworkPlan, run: JobRun): void => {
  for (const { name, action, settings } of changes) {
    const details = settings.map(({ setting, before, after }) => `${setting}: ${before || '-'} -> ${after || '-'}`);
    run.log([`${host}: ${action} ${name}`, ...details].join('; '));
  }
};

const retryWhileUnreachable = async <T>(
  { clock }: ChangeDeps,
  limit: { readonly timeoutSeconds: number; readonly extraSeconds?: number; readonly signal: AbortSignal },
  call: () => Promise<T>,
): Promise<T> => {
  const deadline = clock.monotonic() + 1_000 * (limit.timeoutSeconds + (limit.extraSeconds ?? RETURN_WAIT_SECONDS));
  for (;;) {
    try {
      return await call();
    } catch (error) {
      // The host service has no socket while it restarts, or before it has started after a boot.
      const isAway = isAppError(error, 'HOST_SERVICE_UNREACHABLE') || isAppError(error, 'HOST_NOT_MANAGED');
      if (!isAway || clock.monotonic() > deadline) throw error;
    }
    await clock.sleep(POLL_MS, limit.signal);
  }
};

/** Repeats the verification until the trial passes it, or until the host has reverted the trial. */
const finishTrial = async (deps: ChangeDeps, request: HostChange & Baseline, run: CommittingRun): Promise<void> => {
  const { name, timeoutSeconds } = request;
  const { id, signal } = run;
  const deadline = deps.clock.monotonic() + 1_000 * (timeoutSeconds + RETURN_WAIT_SECONDS);
  let lastProblems: readonly string[] = [];
  while (deps.clock.monotonic() < deadline) {
    const round = await verifyOnce(deps, { ...request, id }, signal);
    if (round.trial !== null && isTrialOpen(round.trial) && round.problems.length === 0) {
      await run.commit();
      // If the response is lost, the next round shows the outcome.
      round.trial = await deps
        .calls(name)
        .call('commitNetwork', { id }, signal)
        .catch(() => round.trial);
    }
    if (round.trial?.phase === 'committed') return run.log(`${name} has committed the change.`);
    if (round.trial?.phase === 'reverted') {
      const details =
        round.trial.revertCause === 'timeout' && lastProblems.length > 0 ? `: ${lastProblems.join('; ')}` : '';
      throw new AppError('HOST_NETWORK_REVERTED', {
        // The failed checks of an earlier attempt are only in the log.
        ...(run.attempt > 1 && details === ''
          ? { hint: `Run "quorate job logs ${id}" to see the failed checks.` }
          : {}),
        message: `${name} reverted the network change, because ${REVERT_CAUSES[round.trial.revertCause ?? 'timeout']}${details}`,
      });
    }
    const problems = round.problems.slice(0, MAX_QUOTED_PROBLEMS);
    if (problems.join() !== lastProblems.join() && problems.length > 0) {
      run.log(`Waiting: ${problems.join('; ')}.`);
      request.report(`verifying the change: ${problems[0]}`);
      lastProblems = problems;
    }
    await deps.clock.sleep(POLL_MS, signal);
  }
  throw new AppError('HOST_SERVICE_UNREACHABLE', {
    message: `the outcome of the network change on ${name} is unknown: ${lastProblems.join('; ')}`,
    hint: `The host reverts an unverified change, also at its next boot. Check that it is running, and then run "quorate host network show ${name}".`,
  });
};

/** `trial` is null if the host does not respond. */
const verifyOnce = async (
  deps: ChangeDeps,
  { id, name, witnessNames, excused }: Pick<HostChange, 'name'> & Baseline & { readonly id: string },
  jobSignal: AbortSignal,
): Promise<{ trial: NetworkTrial | null; readonly problems: readonly string[] }> => {
  const signal = withTimeout(jobSignal, ROUND_TIMEOUT_MS);
  try {
    const { trial, links, problems } = await deps.calls(name).call('verifyNetwork', { id }, signal);
    if (!isTrialOpen(trial) || problems.length > 0) return { trial, problems };
    const neighborhood = await raceAbort(readNeighborhood(deps, { name, witnessNames }, signal), signal);
    const checks = listChecks(neighborhood, links).filter(({ key }) => !excused.has(key));
    const failures = (await runChecks(deps.calls, checks, signal)).map(({ message }) => message);
    const isUnconfirmed = trial.needsConfirmation && trial.phase !== 'confirmed';
    const confirmation = `an administrator must confirm it with "quorate host network confirm ${name}"`;
    return { trial, problems: [...failures, ...(isUnconfirmed ? [confirmation] : [])] };
  } catch (error) {
    jobSignal.throwIfAborted();
    return { trial: null, problems: [toAppError(error).message] };
  }
};
