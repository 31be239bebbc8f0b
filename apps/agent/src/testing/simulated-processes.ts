/**
 * Replaces `@quorate/kit/process-info` and `watchdog.ts` in the bundle of the simulated nodes (see e2e/build.mjs).
 * Their VMs and watchdogs have no processes, and reading /proc for 10,000 of them would take the CPU time that the
 * replicas need.
 */

/** The identity of every simulated process. */
export const SIMULATED_PROCESS = { pid: 1, startTime: 'simulated:1' };

export const processStartTime = async (): Promise<string> => SIMULATED_PROCESS.startTime;

export const readProcessStartTime = (): Promise<string> => processStartTime();

/** A simulated process never exits on its own. */
export const isProcessAlive = async (): Promise<boolean> => true;

/** A simulated process never freezes, so it needs no signal. */
export const isProcessStopped = (): boolean => false;
export const signalProcess = (): boolean => false;

/** Starts no process. The claim service itself powers off a VM at its deadline. */
export const startWatchdog = async () => SIMULATED_PROCESS;

/** No watchdog reads the claim files, so deadlines are stored as plain milliseconds. */
export const formatDeadline = String;
export const parseDeadline = Number;

/** Returns the milliseconds since this process started. */
export const sinceBootMs = (): number => Math.round(performance.now());
