import { AppError } from '@quorate/core/errors/app-error';
import { type ExecOptions, type ExecResult, exec } from '@quorate/kit/exec';

export const UNIT = 'quorated.service';
/** Of a node that is no replica. */
export const AGENT_UNIT = 'quorate-agent.service';
/** Puts another Quorate in place, which the daemon itself may not. */
export const INSTALL_UNIT = 'quorate-install.service';

/** Runs a command; `kit/exec` but in tests. */
export type Run = (file: string, args: readonly string[], options: ExecOptions) => Promise<ExecResult>;
type Options = { readonly signal?: AbortSignal; readonly run?: Run };

/** `absent`: no such unit, or no systemd here. */
export type UnitState = 'absent' | 'active' | 'inactive';

/** Whether systemd knows a unit on this host, that of the daemon unless another is named, and runs it. Never throws but `signal.reason`. */
export const unitState = async (options: Options & { readonly unit?: string } = {}): Promise<UnitState> => {
  const { signal, run = exec, unit = UNIT } = options;
  try {
    const shown = await run('systemctl', ['show', unit, '--property=LoadState,ActiveState'], {
      signal,
      timeoutMs: 5_000,
    });
    if (shown.code !== 0 || !/^LoadState=loaded$/m.test(shown.stdout)) return 'absent';
    return /^ActiveState=(active|reloading|activating)$/m.test(shown.stdout) ? 'active' : 'inactive';
  } catch {
    signal?.throwIfAborted();
    return 'absent';
  }
};

/** Has systemd start a unit, and does not wait for it. Throws UNSUPPORTED with what systemctl said. */
export const startUnit = async (unit: string, { signal, run = exec }: Options = {}): Promise<void> => {
  const { code, stderr } = await run('systemctl', ['start', '--no-block', unit], { signal, timeoutMs: 10_000 });
  if (code !== 0)
    throw new AppError('UNSUPPORTED', {
      message: `systemctl could not start ${unit}: ${stderr.trim() || `status ${code}`}`,
    });
};

/** Starts or restarts a unit (by default the daemon's) and waits until systemd reports it as started. Throws UNSUPPORTED with systemctl's message. */
export const restartUnit = async (options: Options & { readonly unit?: string } = {}): Promise<void> => {
  const { signal, run = exec, unit = UNIT } = options;
  const result = await run('systemctl', ['restart', unit], { signal, timeoutMs: 120_000 });
  if (result.code === 0) return;
  throw new AppError('UNSUPPORTED', {
    message: `systemctl could not restart ${unit}: ${result.stderr.trim() || `status ${result.code}`}`,
    hint: `Check "systemctl status ${unit}" and "journalctl -u ${unit} -n 50".`,
  });
};

/** Stops the daemon's unit and waits until it has stopped. Throws UNSUPPORTED with systemctl's message. */
export const stopUnit = async (): Promise<void> => {
  const { code, stderr } = await exec('systemctl', ['stop', UNIT], { timeoutMs: 120_000 });
  if (code !== 0)
    throw new AppError('UNSUPPORTED', {
      message: `systemctl could not stop ${UNIT}: ${stderr.trim() || `status ${code}`}`,
    });
};

/**
 * Tells systemd how the daemon is: `ready` ends the waiting of "systemctl start", `status` is what "systemctl status" shows. The unit needs Type=notify and
 * NotifyAccess=all. `notifySocket` is the value of NOTIFY_SOCKET; null or empty means that nobody waits. Resolves to whether it was told; that it could not
 * be is no reason not to serve.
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
    // Only what the command needs: the environment of the daemon may hold secrets.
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
