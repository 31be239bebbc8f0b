/**
 * Explains why a QEMU process ended, from its log file.
 *
 * QEMU writes to the log during its whole run, so a line explains the exit only if it was written at the end. After
 * the exit, the launcher appends an exit record with the signal or the exit status.
 */
import { createReadStream, statSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { FILES } from './arguments';

/** The line that the HA watchdog writes to the log after it has killed QEMU. */
export const WATCHDOG_KILL_MARKER = 'quorate-watchdog-kill';

const LEASE_EXPIRED = 'QEMU was killed because its host could not reach the control plane in time.';
const RECORD_PREFIX = 'quorate-exit';
const TAIL_BYTES = 4_096;
const SHOWN_LINES = { errors: 6, warnings: 3 };
/** The record follows the exit within milliseconds. It is never written if the launcher's process has exited. */
const RECORD_WAIT_MS = 1_000;
const RECORD_POLL_MS = 20;

/** The values of systemd's `$SERVICE_RESULT`, `$EXIT_CODE` and `$EXIT_STATUS`. Source: systemd.exec(5). */
type Exit = { readonly result: string; readonly code: string; readonly status: string };

type EndedRun = {
  readonly run: string;
  readonly aliveAtBytes: number | null;
  readonly hasLeaseExpired?: boolean | undefined;
};

/** Converts the arguments of a child process's `exit` event. */
export const toExit = (status: number | null, signal: string | null): Exit =>
  signal === null
    ? { result: 'exit-code', code: 'exited', status: String(status) }
    : { result: 'signal', code: 'killed', status: signal.replace(/^SIG/, '') };

/** systemd sets these variables for a unit's `ExecStopPost=`. */
export const SYSTEMD_EXIT: Exit = { result: '$SERVICE_RESULT', code: '$EXIT_CODE', status: '$EXIT_STATUS' };

/**
 * Formats an exit record, without a newline. It includes the run name, because the next run may already have started.
 */
export const formatExitRecord = (run: string, { result, code, status }: Exit): string =>
  `${RECORD_PREFIX} ${run} ${result} ${code} ${status}`;

/** The current size of the QEMU log in a VM's directory, in bytes. */
export const logSize = (dir: string): number => statSync(join(dir, FILES.log), { throwIfNoEntry: false })?.size ?? 0;

/**
 * Adds what QEMU has logged since `fromByte` to a `QEMU_FAILED` error, because QMP often returns only a summary such as
 * "Error -22". Returns any other error unchanged.
 */
export const addQemuOutput = async (error: unknown, dir: string, fromByte: number): Promise<unknown> => {
  if (!isAppError(error, 'QEMU_FAILED')) return error;
  const output = formatOutput(await readLines(dir, fromByte));
  if (output === null || error.message.includes(output)) return error;
  const { message, hint, data, cause } = error;
  return new AppError('QEMU_FAILED', { message: `${message}. Last output: ${output}`, hint, data, cause });
};

/**
 * Describes why QEMU exited unexpectedly, based on its log.
 * @param run - The name of the run that ended.
 * @param aliveAtBytes - The size of the log when QEMU last responded. Earlier lines are ignored. Null if the agent was
 *   not running.
 * @param hasLeaseExpired - True if the run's HA deadline has passed. The agent and the feeder of the watchdog device
 *   then also kill QEMU and write no marker, and the watchdog may not have written its marker yet.
 */
export const describeExit = async (dir: string, run: EndedRun): Promise<string> => (await explainExit(dir, run)).detail;

/** Like `describeExit`. `isHostFault` is false only if the exit record shows that QEMU itself has failed. */
export const explainExit = async (dir: string, ended: EndedRun) => {
  const exit = await waitForExit(dir, ended.run);
  const tail = await readLines(dir, 0);
  const hostFault = findHostFault(ended, { exit, tail });
  return {
    detail: hostFault ?? (await describeOwnExit(dir, ended, { exit, tail })),
    isHostFault: hostFault !== null || ended.hasLeaseExpired === true || !isOwnFailure(exit),
  };
};

/** A guest cannot send these signals. QEMU exits with status 0 after it has handled SIGTERM, SIGINT or SIGHUP. */
const isOwnFailure = (exit: Exit | null): boolean => exit !== null && !['KILL', 'TERM', '0'].includes(exit.status);

type ExitEvidence = { readonly exit: Exit | null; readonly tail: readonly string[] };

const findHostFault = ({ aliveAtBytes, hasLeaseExpired }: EndedRun, { exit, tail }: ExitEvidence): string | null => {
  if (tail.includes(WATCHDOG_KILL_MARKER)) return LEASE_EXPIRED;
  if (exit?.result === 'oom-kill') return "QEMU was killed by the kernel's out-of-memory killer.";
  if (hasLeaseExpired && aliveAtBytes !== null && (exit === null || exit.status === 'KILL')) return LEASE_EXPIRED;
  // The process may have been killed long before its deadline, because the agent was not running.
  if (hasLeaseExpired && exit?.status === 'KILL')
    return 'QEMU was killed by SIGKILL, probably because its host could not reach the control plane in time.';
  return null;
};

const describeOwnExit = async (dir: string, { aliveAtBytes }: EndedRun, { exit, tail }: ExitEvidence) => {
  // SIGKILL gives QEMU no chance to write anything.
  if (exit?.status === 'KILL')
    return 'QEMU was killed by SIGKILL. If it was not killed manually, check the kernel log of the host for the out-of-memory killer.';

  const output = formatOutput(
    aliveAtBytes === null ? tail.slice(-1).filter(isFatal) : await readLines(dir, aliveAtBytes),
  );
  const summary = exit === null ? 'QEMU exited unexpectedly, and its exit status is unknown.' : summarizeExit(exit);
  return output === null ? summary : `${summary} Last output: ${output}`;
};

const summarizeExit = ({ code, status }: Exit): string =>
  code === 'exited' ? `QEMU exited with status ${status}.` : `QEMU was terminated by SIG${status}.`;

/** Whether QEMU always exits after this line, so that it explains the exit even if its age is unknown. */
const isFatal = (line: string): boolean => /terminating on signal|[Aa]ssertion .*failed/.test(line);

const waitForExit = async (dir: string, run: string): Promise<Exit | null> => {
  for (const deadline = performance.now() + RECORD_WAIT_MS; ; await delay(RECORD_POLL_MS)) {
    const record = new RegExp(`${RECORD_PREFIX} ${run} (\\S+) (\\S+) (\\S+)\\n`).exec(await readTail(dir, 0));
    if (record !== null) return { result: record[1] ?? '', code: record[2] ?? '', status: record[3] ?? '' };
    if (performance.now() > deadline) return null;
  }
};

const readTail = (dir: string, fromByte: number): Promise<string> => {
  const read = async () => {
    const start = Math.max(fromByte, logSize(dir) - TAIL_BYTES);
    return text(createReadStream(join(dir, FILES.log), { start, end: start + TAIL_BYTES }));
  };
  // A log that cannot be read must not keep the exit from being reported.
  return read().catch(() => '');
};

const readLines = async (dir: string, fromByte: number): Promise<string[]> =>
  (await readTail(dir, fromByte)).split('\n').filter((line) => line.trim() !== '' && !line.startsWith(RECORD_PREFIX));

const formatOutput = (lines: readonly string[]): string | null => {
  const isWarning = (line: string): boolean => /(^|: )warning: /i.test(line);
  const distinct = [...new Set(lines)];
  const errors = distinct.filter((line) => !isWarning(line)).slice(-SHOWN_LINES.errors);
  // A warning alone explains no failure, but it can contain the details of an error.
  if (errors.length === 0) return null;
  const warnings = distinct.filter(isWarning).slice(-SHOWN_LINES.warnings);
  const shown = distinct.filter((line) => errors.includes(line) || warnings.includes(line));
  // QEMU prefixes a message with its own name and with the whole option that it rejected.
  return shown.map((line) => line.replace(/^\S*qemu-system-\w+: (-\w+ \{.*\}: )?/, '')).join(' ');
};
