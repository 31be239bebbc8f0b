// Queries and controls Quorate's systemd units with `systemctl`, and reports readiness with `systemd-notify`.

import { AppError } from '@quorate/core/errors/app-error';
import { type ExecOptions, type ExecResult, exec } from '@quorate/kit/exec';

export const DAEMON_UNIT = 'quorated.service';
/** The unit of the node agent. */
export const AGENT_UNIT = 'quorate-agent.service';
/** The unit that configures a node's overlay networks, firewall and load balancers. */
export const NETWORK_UNIT = 'quorate-network.service';
/** The unit that manages the host's operating system. */
export const HOST_UNIT = 'quorate-host.service';

/** The exit status EX_TEMPFAIL, after which systemd starts the release that is then installed. */
export const RESTART_EXIT_STATUS = 75;

/** Runs a command. The default is `exec`, and tests pass a fake. */
export type CommandRunner = (file: string, args: readonly string[], options: ExecOptions) => Promise<ExecResult>;
type Options = { readonly signal?: AbortSignal; readonly run?: CommandRunner };

/**
 * Runs systemctl and waits for its jobs.
 *
 * @throws AppError `UNSUPPORTED` with the error output of systemctl.
 */
export const systemctl = async (...args: readonly string[]): Promise<void> => {
  const { code, stderr } = await exec('systemctl', args, { timeoutMs: 120_000 });
  if (code === 0) return;
  throw new AppError('UNSUPPORTED', {
    message: `systemctl ${args.join(' ')} failed: ${stderr.trim()}`,
    hint: `Check the log with "journalctl -u 'quorate*' -n 50".`,
  });
};

/** `absent` means that the unit does not exist or that the host does not run systemd. */
export type UnitState = 'absent' | 'active' | 'inactive';

/** Returns the state of a unit (by default, the daemon's). Throws only the abort reason of the signal. */
export const unitState = async (options: Options & { readonly unit?: string } = {}): Promise<UnitState> => {
  const { signal, run = exec, unit = DAEMON_UNIT } = options;
  try {
    const result = await run('systemctl', ['show', unit, '--property=LoadState,ActiveState'], {
      signal,
      timeoutMs: 5_000,
    });
    if (result.code !== 0 || !/^LoadState=loaded$/m.test(result.stdout)) return 'absent';
    return /^ActiveState=(active|reloading|activating)$/m.test(result.stdout) ? 'active' : 'inactive';
  } catch {
    signal?.throwIfAborted();
    return 'absent';
  }
};

/**
 * Returns the name of the unit, such as systemd-networkd-wait-online.service, that is waiting for the network to come
 * online. Returns null if there is none, or if systemctl fails.
 */
export const findNetworkWait = async ({ run = exec }: Pick<Options, 'run'> = {}): Promise<string | null> => {
  const args = ['list-jobs', '--plain', '--no-legend', '--full'];
  const result = await run('systemctl', args, { timeoutMs: 5_000 }).catch(() => null);
  return /(\S+-wait-online\S*) +start +running/.exec(result?.stdout ?? '')?.[1] ?? null;
};

/**
 * Starts or restarts a unit (by default, the daemon's) and waits until systemd reports it as started.
 *
 * @throws AppError `UNSUPPORTED` with the message of systemctl.
 */
export const restartUnit = async (options: Options & { readonly unit?: string } = {}): Promise<void> => {
  const { signal, run = exec, unit = DAEMON_UNIT } = options;
  const result = await run('systemctl', ['restart', unit], { signal, timeoutMs: 120_000 });
  if (result.code === 0) return;
  throw new AppError('UNSUPPORTED', {
    message: `systemctl could not restart ${unit}: ${result.stderr.trim() || `status ${result.code}`}`,
    hint: `Check "systemctl status ${unit}" and "journalctl -u ${unit} -n 50".`,
  });
};

/**
 * Stops the daemon's unit and waits until it has stopped.
 *
 * @throws AppError `UNSUPPORTED` with the message of systemctl.
 */
export const stopUnit = async (): Promise<void> => {
  const { code, stderr } = await exec('systemctl', ['stop', DAEMON_UNIT], { timeoutMs: 120_000 });
  if (code !== 0)
    throw new AppError('UNSUPPORTED', {
      message: `systemctl could not stop ${DAEMON_UNIT}: ${stderr.trim() || `status ${code}`}`,
    });
};

/**
 * Reports the daemon's state to systemd. `ready` lets `systemctl start` return, and `status` is the text that
 * `systemctl status` shows. The unit needs Type=notify and NotifyAccess=all.
 *
 * @param notifySocket - The value of NOTIFY_SOCKET. If it is unset or empty, nothing is sent.
 * @returns True if systemd was notified. A failure does not throw, because the daemon can run without it.
 */
export const notifyUnit = async (
  notifySocket: string | null | undefined,
  {
    ready = false,
    stopping = false,
    status,
  }: { readonly ready?: boolean; readonly stopping?: boolean; readonly status: string },
  options: Options = {},
): Promise<boolean> => {
  const { signal, run = exec } = options;
  if (!notifySocket) return false;
  try {
    const args = [
      `--pid=${process.pid}`,
      ...(ready ? ['--ready'] : []),
      `--status=${status}`,
      ...(stopping ? ['STOPPING=1'] : []),
    ];
    // Pass only the variables that the command needs, because the daemon's environment may contain secrets.
    const result = await run('systemd-notify', args, {
      signal,
      timeoutMs: 5_000,
      env: { NOTIFY_SOCKET: notifySocket, PATH: '/usr/sbin:/usr/bin:/sbin:/bin' },
    });
    return result.code === 0;
  } catch {
    signal?.throwIfAborted();
    return false;
  }
};
