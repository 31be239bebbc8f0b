// The second half of `quorated join`, which runs after the preflight checks and hands the join over to the daemon.

import { setTimeout as sleep } from 'node:timers/promises';
import { JOINED_STEPS } from '@quorate/core/cluster/startup-steps';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { DAEMON_UNIT, findNetworkWait, restartUnit, stopUnit, unitState } from '@quorate/host/systemd';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import { systemClock } from '@quorate/kit/clock';
import { isProcessAlive } from '@quorate/kit/process-info';
import { writeJoinerState } from '../modules/cluster/join/joiner-state';
import { finishPushedJoin } from '../modules/cluster/join/pushed-join';
import { removeTokenFile } from '../modules/cluster/join/token-file';
import type { JoinPlan } from './join-plan';
import { clearLastError, readLastError } from './last-error';
import { readLocalState, restartLocalDaemon } from './local-daemon';
import { chooseConfigFile } from './options';

type Print = (line: string) => void;
/** How the daemon ran on this host before the join. `process` is a daemon that systemd does not manage. */
type Daemon = 'running-service' | 'stopped-service' | 'process';
/** `role` is null while the join has not finished. */
type Progress = { readonly role: 'voter' | 'standby' | null; readonly lastStep: string };

const POLL_MS = 300;
/** After this long without an answer from the daemon, check whether its process still exists. */
const SILENCE_MS = 15_000;
/** If the service has not started after this long, check whether it waits for the network. */
const SLOW_START_MS = 5_000;

/** The error that is recorded for an unfinished join that the cluster started on this host (an adoption). */
const SUPERSEDED_ERROR = {
  code: 'JOIN_ROLLED_BACK',
  message: 'the join was superseded by a "quorated join" command on this host',
  hint: 'Check the output of "quorated join" on this host.',
};

/**
 * Writes the token and the configuration, starts or restarts the daemon, and prints its progress until this host is a
 * voter or a standby. If the join fails on a host that was already running, the previous configuration is restored.
 * @throws AppError The daemon's error, or `JOIN_TIMEOUT` after `waitMs`. After a timeout, the daemon continues the
 *   join.
 */
export const applyJoin = async (
  options: { readonly restart: boolean; readonly waitMs: number },
  plan: JoinPlan,
  print: Print,
): Promise<void> => {
  const { paths } = plan;
  const { token, tokenFile } = plan.ticket;
  if (token !== '') await writeFileAtomic(plan.tokenPath, `${token}\n`);
  // Delete the original file, because the daemon deletes only its own copy after it has used the token.
  if (tokenFile !== null && tokenFile !== plan.tokenPath)
    await removeTokenFile(tokenFile).catch(() =>
      print(`failed to delete ${tokenFile}; delete it manually, because it contains a join token`),
    );
  // Do not overwrite the state of a resumed join, because the daemon may have advanced it since it was read.
  if (!plan.resumes) await writeJoinerState(paths.dataDir, { ...plan.state, replaceLocalData: true });
  await finishPushedJoin(paths.dataDir, {
    phase: 'failed',
    nowMs: systemClock.now(),
    error: SUPERSEDED_ERROR,
    lines: [],
  });
  await writeFileAtomic(plan.configPath, plan.configText);
  await clearLastError(paths.dataDir);
  print(`wrote ${plan.configPath}`);
  if (!options.restart) {
    print(`restart skipped (--no-restart); the join continues the next time quorated starts`);
    return;
  }
  const daemon = await findDaemon(plan);
  if (daemon === null) {
    print(`quorated is not running; start it to continue the join:\n  quorated serve --config ${plan.configPath}`);
    return;
  }
  const deadline = performance.now() + options.waitMs;
  let progress: Progress;
  try {
    await launch(daemon, plan, print);
    progress = await followProgress(plan, { daemon, deadline, print });
  } catch (error) {
    await cleanUp(plan, { daemon, error, print });
    throw error;
  }
  if (progress.role === null)
    throw new AppError('JOIN_TIMEOUT', {
      message: `this host has not become a voter yet; the last step was "${progress.lastStep}"`,
      hint: 'quorated continues the join in the background. Check "quorate cluster status" on another replica, and "journalctl -u quorated" on this host.',
    });
  print(`this host joined the cluster as a ${progress.role}`);
};

/** Returns null if no daemon is running and there is no service that would read the plan's configuration file. */
const findDaemon = async (plan: JoinPlan): Promise<Daemon | null> => {
  const unit = await unitState();
  if (unit === 'active') return 'running-service';
  if (plan.isDaemonRunning) return 'process';
  const { isUsedByUnits } = await chooseConfigFile({ config: plan.configPath });
  return unit === 'inactive' && isUsedByUnits && process.getuid?.() === 0 ? 'stopped-service' : null;
};

const launch = async (daemon: Daemon, { paths }: JoinPlan, print: Print): Promise<void> => {
  if (daemon === 'process') return restartLocalDaemon(paths.adminSocket);
  print(`${daemon === 'stopped-service' ? 'starting' : 'restarting'} ${DAEMON_UNIT}`);
  const timer = setTimeout(async () => {
    const unit = await findNetworkWait();
    if (unit === null) return;
    print(`${DAEMON_UNIT} is waiting for ${unit}, because the network is not online; check it with "networkctl list"`);
  }, SLOW_START_MS);
  try {
    await restartUnit();
  } catch (error) {
    // The daemon's own error explains more than systemctl's.
    await throwLastError(paths.dataDir);
    // On a slow host, systemctl can time out while the service is still starting.
    if ((await unitState()) === 'active') return;
    // The service starts after the NFS mounts, and they wait for the network without the service's time limit.
    const unit = await findNetworkWait();
    if (unit === null) throw error;
    throw new AppError('JOIN_TIMEOUT', {
      message: `${DAEMON_UNIT} has not started, because ${unit} is still waiting for the network`,
      hint: 'Find the interface that is not configured with "networkctl list". Connect it, or set RequiredForOnline=no in its file.',
      cause: error,
    });
  } finally {
    clearTimeout(timer);
  }
};

const cleanUp = async (
  plan: JoinPlan,
  { daemon, error, print }: { readonly daemon: Daemon; readonly error: unknown; readonly print: Print },
): Promise<void> => {
  if (daemon === 'stopped-service') {
    // Unless the cluster undid the join, this host may be a member, so its service and configuration must stay.
    if (!isAppError(error, 'JOIN_ROLLED_BACK')) {
      if ((await unitState()) === 'active')
        print(`${DAEMON_UNIT} is still running and may retry the join; see "systemctl status quorated"`);
      return;
    }
    // With the former configuration, the service would create a new cluster on its next attempt.
    await stopUnit();
    print(`stopped ${DAEMON_UNIT}`);
  }
  if (plan.formerText === null) return;
  await writeFileAtomic(plan.configPath, plan.formerText);
  print(`restored the previous ${plan.configPath}`);
};

/**
 * Prints the daemon's steps until it serves or the deadline (`performance.now()`) passes. Throws the daemon's error.
 */
const followProgress = async (
  plan: JoinPlan,
  options: { readonly daemon: Daemon; readonly deadline: number; readonly print: Print },
): Promise<Progress> => {
  const { daemon, deadline, print } = options;
  // A process that restarts in place may still report the steps of its previous run.
  let printedLineCount = daemon === 'process' ? plan.formerLogLines : 0;
  let lastStep = 'starting';
  let pid: number | null = null;
  let hasJoined = false;
  let lastResponseAt = performance.now();
  while (performance.now() < deadline) {
    const state = await readLocalState(plan.paths.adminSocket);
    if (state !== null) {
      lastResponseAt = performance.now();
      pid = state.pid;
      if (state.log.length < printedLineCount) printedLineCount = 0;
      for (const line of state.log.slice(printedLineCount)) print(`  ${line}`);
      printedLineCount = state.log.length;
      lastStep = state.log.at(-1) ?? lastStep;
      hasJoined ||= state.stage === 'joining';
      if (state.stage === 'serving' && state.log.includes(JOINED_STEPS.standby)) return { role: 'standby', lastStep };
      if (state.stage === 'serving' && state.log.includes(JOINED_STEPS.voter)) return { role: 'voter', lastStep };
    }
    // A host also serves after a failed join, with its old data, so check for an error before reporting success.
    await throwLastError(plan.paths.dataDir);
    if (state?.stage === 'serving' && hasJoined) return { role: 'voter', lastStep };
    if (performance.now() - lastResponseAt > SILENCE_MS) {
      await requireAlive(daemon, pid);
      lastResponseAt = performance.now();
    }
    await sleep(POLL_MS);
  }
  return { role: null, lastStep };
};

/** A daemon that does not answer may only be slow, so the join fails only if the process has exited. */
const requireAlive = async (daemon: Daemon, pid: number | null): Promise<void> => {
  const isAlive =
    daemon === 'process' ? pid !== null && (await isProcessAlive(pid, null)) : (await unitState()) !== 'inactive';
  if (isAlive) return;
  throw new AppError('DAEMON_UNREACHABLE', {
    message: 'quorated exited before the join finished',
    hint: 'Check the log with "journalctl -u quorated".',
  });
};

const throwLastError = async (dataDir: string): Promise<void> => {
  const failure = await readLastError(dataDir);
  if (failure !== null)
    throw new AppError(isErrorCode(failure.code) ? failure.code : 'INTERNAL', {
      message: failure.message,
      hint: failure.hint,
    });
};
