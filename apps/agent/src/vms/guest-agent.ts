/**
 * Uses the QEMU guest agent of one run: it reads the guest's addresses, sets the guest's clock after a pause, and
 * freezes the guest's file systems for backups, snapshots and clones. See "The QEMU guest agent" in DESIGN.md.
 */
import { isDeepStrictEqual } from 'node:util';
import { isAppError } from '@quorate/core/errors/app-error';
import {
  GuestAddressSchema,
  type GuestAgentReport,
  MAX_GUEST_ADDRESSES_PER_NIC,
} from '@quorate/core/vms/guest-addresses';
import { createMutex } from '@quorate/kit/mutex';
import { queryGuestAgentChannel, type RunGuestCommand, withGuestAgent } from '@quorate/qemu/guest-agent';
import type { Launcher } from '@quorate/qemu/launcher';
import type { Qmp } from '@quorate/qemu/qmp';
import * as z from 'zod';
import type { AgentContext } from '../context';
import { startThawHelper, type ThawHelper } from './thaw-helper';

/** After an event, the interval between polls starts at the minimum and doubles. */
const MIN_POLL_MS = 1_000;
const MAX_POLL_MS = 30_000;
/** Each changed report is an etcd write, so a guest may cause only this many in any `REPORT_WINDOW_MS`. */
const MAX_REPORTS_PER_WINDOW = 10;
const REPORT_WINDOW_MS = 600_000;
/** QEMU shows the channel as open only shortly after it has resumed a guest from a migration or a snapshot. */
const CHANNEL_RESTORE_MS = 5_000;
/** A smaller difference is left to the guest's time synchronization, which corrects it without a jump. */
const MAX_CLOCK_OFFSET_MS = 1_000;
/** A freeze writes all cached data to disk, and a thaw may have to wait for a freeze. */
const FREEZE_TIMEOUT_MS = 60_000;
const MAX_FROZEN_MS = FREEZE_TIMEOUT_MS + 15_000;
const NANOSECONDS_PER_MS = 1_000_000;
/** Matches loopback and link-local addresses, which do not help a user to reach the guest. */
const LOCAL_ADDRESS = /^(127\.|169\.254\.|::1$|fe[89ab].:)/;

const StatusSchema = z.object({ status: z.string() });
const InterfacesSchema = z.array(
  z.object({
    'hardware-address': z.string().default(''),
    'ip-addresses': z.array(z.object({ 'ip-address': z.string() })).default([]),
  }),
);

type GuestAgentOptions = Pick<AgentContext, 'clock' | 'logger'> & {
  readonly launcher: Launcher;
  readonly socketPath: string;
  /** Aborted when the run ends or the agent stops. */
  readonly signal: AbortSignal;
  /** True if the guest may have just been resumed from a migration or a snapshot. */
  readonly isNewProcess: boolean;
  readonly getMonitor: () => Qmp | null;
  /** Returns the MAC addresses of the VM's NICs. */
  readonly getMacs: () => readonly string[];
  readonly onReportChange: () => void;
};

export type GuestAgent = {
  /** Returns undefined unless the guest agent responds. A paused guest keeps its last report. */
  readonly getReport: () => GuestAgentReport | undefined;
  /** Sets the guest's clock soon if it is wrong. Call this after a pause for which QEMU sends no event. */
  readonly checkClock: () => void;
  /**
   * Runs `work` while the guest's file systems are frozen, and thaws them afterward. If they cannot be frozen, `work`
   * runs anyway. Throws the errors of `work` and of the monitor.
   *
   * @returns True if the file systems were frozen for the whole duration of `work`.
   */
  readonly whileFrozen: (work: () => Promise<unknown>, signal: AbortSignal) => Promise<boolean>;
};

/** Starts polling the guest agent in the background, until `signal` aborts. */
export const startGuestAgent = (options: GuestAgentOptions): GuestAgent => {
  const { clock, logger, signal, socketPath, getMonitor } = options;
  /** Held for each poll and for a whole freeze, so that a poll never thaws the file systems during a backup. */
  const withLock = createMutex();
  const reports = createReportLimiter(options);
  const schedule = createPollSchedule(options);
  /** When the guest was resumed, by the monotonic clock. Null if its clock has been checked since then. */
  let resumedAtMs = options.isNewProcess ? clock.monotonic() : null;
  let subscribed: Qmp | null = null;

  const onEvent = (event: string): void => {
    if (event === 'RESUME') resumedAtMs = clock.monotonic();
    if (['RESUME', 'VSERPORT_CHANGE', 'DEVICE_DELETED', 'NIC_RX_FILTER_CHANGED'].includes(event)) schedule.wake();
  };
  const queryGuest = async (run: RunGuestCommand): Promise<GuestAgentReport> => {
    const status = await run('guest-fsfreeze-status', z.string()).catch(ignoreRejection);
    if (status === 'frozen') {
      logger.warn('thawing file systems that were left frozen in the guest');
      await thaw(run);
    }
    const handledResume = resumedAtMs;
    if (handledResume !== null) await setClock(run, options);
    if (resumedAtMs === handledResume) resumedAtMs = null;
    const interfaces = await run('guest-network-get-interfaces', InterfacesSchema).catch(ignoreRejection);
    return toReport(interfaces ?? [], options.getMacs());
  };
  /** Returns false if the VM has no channel for a guest agent. */
  const poll = async (): Promise<boolean> => {
    const qmp = getMonitor();
    if (qmp === null) return true;
    if (qmp !== subscribed) qmp.listen(onEvent);
    subscribed = qmp;
    const channel = await queryGuestAgentChannel(qmp, socketPath);
    if (channel !== 'open') {
      if (resumedAtMs !== null && clock.monotonic() - resumedAtMs > CHANNEL_RESTORE_MS) resumedAtMs = null;
      reports.offer(undefined);
    } else if (await isGuestRunning(qmp))
      reports.offer(await withGuestAgent(socketPath, signal, queryGuest).catch(() => undefined));
    return channel !== 'missing';
  };
  const pollUntilExit = async (): Promise<void> => {
    while (await withLock(poll, signal).catch(() => true)) await schedule.waitForNextPoll();
  };
  // The promise rejects only when the signal aborts.
  void pollUntilExit().catch(() => undefined);

  return {
    getReport: reports.get,
    checkClock: () => onEvent('RESUME'),
    whileFrozen: (work, callerSignal) =>
      withLock(() => runWhileFrozen(options, work, callerSignal), callerSignal).finally(schedule.wake),
  };
};

/** The guest's administrator may have blocked any command. */
const ignoreRejection = (error: unknown): null => {
  if (isAppError(error, 'UNSUPPORTED')) return null;
  throw error;
};

const isGuestRunning = async (qmp: Qmp): Promise<boolean> =>
  StatusSchema.parse(await qmp.run('query-status')).status === 'running';

/** Returns the number of file systems that were thawed. */
const thaw = (run: RunGuestCommand): Promise<number> =>
  run('guest-fsfreeze-thaw', z.number(), { timeoutMs: FREEZE_TIMEOUT_MS });

const runWhileFrozen = async (
  { getMonitor, launcher, logger, signal: runSignal, socketPath }: GuestAgentOptions,
  work: () => Promise<unknown>,
  signal: AbortSignal,
): Promise<boolean> => {
  const qmp = getMonitor();
  if (qmp === null || (await queryGuestAgentChannel(qmp, socketPath)) !== 'open' || !(await isGuestRunning(qmp))) {
    await work();
    return false;
  }
  const warn = (message: string) => (err: unknown) => {
    logger.warn({ err }, message);
    return 0;
  };
  let helper: ThawHelper | undefined;
  const freeze = async (): Promise<number> => {
    helper = await startThawHelper(launcher, { socketPath, timeoutMs: MAX_FROZEN_MS }, signal);
    return withGuestAgent(socketPath, signal, (run) =>
      run('guest-fsfreeze-freeze', z.number(), { timeoutMs: FREEZE_TIMEOUT_MS }),
    );
  };
  const frozenCount = await freeze().catch(
    warn("failed to freeze the guest's file systems; the copy is only crash-consistent"),
  );
  let thawedCount = 0;
  try {
    signal.throwIfAborted();
    await work();
  } finally {
    // A freeze that was not confirmed may still take effect, and the helper then thaws the file systems.
    if (frozenCount > 0)
      thawedCount = await withGuestAgent(socketPath, runSignal, thaw).catch(
        warn("failed to thaw the guest's file systems; retrying"),
      );
    helper?.release({ isThawed: thawedCount > 0 });
  }
  // Windows ends a freeze after 10 seconds, and then reports an error for the thaw.
  return thawedCount > 0;
};

/** Sets the guest's clock if it differs from the host's. A guest that rejects the commands is not asked again. */
const setClock = async (run: RunGuestCommand, { clock, logger }: GuestAgentOptions): Promise<void> => {
  try {
    const offsetMs = (await run('guest-get-time', z.number())) / NANOSECONDS_PER_MS - clock.now();
    if (Math.abs(offsetMs) <= MAX_CLOCK_OFFSET_MS) return;
    await run('guest-set-time', z.unknown(), { args: { time: Math.round(clock.now()) * NANOSECONDS_PER_MS } });
    logger.info({ offsetMs: Math.round(offsetMs) }, "set the guest's clock");
  } catch (err) {
    if (!isAppError(err, 'UNSUPPORTED')) throw err;
    logger.warn({ err }, "failed to set the guest's clock");
  }
};

/** Selects the valid addresses of the VM's own NICs, with IPv4 addresses first. */
const toReport = (interfaces: z.infer<typeof InterfacesSchema>, macs: readonly string[]): GuestAgentReport => ({
  nics: macs.flatMap((mac) => {
    // A VLAN interface or a bond in the guest has the same MAC address as its NIC.
    const reported = interfaces
      .filter((entry) => entry['hardware-address'].toLowerCase() === mac)
      .flatMap((entry) => entry['ip-addresses'].map((address) => address['ip-address'].toLowerCase()))
      .filter((address) => !LOCAL_ADDRESS.test(address))
      .slice(0, 8 * MAX_GUEST_ADDRESSES_PER_NIC);
    const addresses = [...new Set(reported)]
      .filter((address) => GuestAddressSchema.safeParse(address).success)
      .sort((a, b) => Number(a.includes(':')) - Number(b.includes(':')))
      .slice(0, MAX_GUEST_ADDRESSES_PER_NIC);
    return addresses.length === 0 ? [] : [{ mac, addresses }];
  }),
});

/** Holds the current report. A change above the limit is dropped, and a later poll offers it again. */
const createReportLimiter = ({ clock, onReportChange }: GuestAgentOptions) => {
  let report: GuestAgentReport | undefined;
  let changedAtMs: number[] = [];
  return {
    get: () => report,
    offer: (next: GuestAgentReport | undefined): void => {
      changedAtMs = changedAtMs.filter((atMs) => clock.monotonic() - atMs < REPORT_WINDOW_MS);
      if (isDeepStrictEqual(next, report) || changedAtMs.length >= MAX_REPORTS_PER_WINDOW) return;
      changedAtMs.push(clock.monotonic());
      report = next;
      onReportChange();
    },
  };
};

/** Times the polls. `wake` shortens the wait, but never below `MIN_POLL_MS`, because the guest can cause events. */
const createPollSchedule = ({ clock, signal }: GuestAgentOptions) => {
  let intervalMs = MIN_POLL_MS;
  let woken = new AbortController();
  signal.addEventListener('abort', () => woken.abort(), { once: true });
  return {
    wake: (): void => {
      intervalMs = MIN_POLL_MS;
      woken.abort();
    },
    waitForNextPoll: async (): Promise<void> => {
      await clock.sleep(MIN_POLL_MS, signal);
      await clock.sleep(intervalMs - MIN_POLL_MS, woken.signal).catch(() => undefined);
      signal.throwIfAborted();
      woken = new AbortController();
      intervalMs = Math.min(2 * intervalMs, MAX_POLL_MS);
    },
  };
};
