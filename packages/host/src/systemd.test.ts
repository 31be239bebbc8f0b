import { describe, expect, it } from 'vitest';
import { type CommandRunner, findNetworkWait, notifyUnit, restartUnit, unitState } from './systemd';

const fakeRunner = (result: Partial<Awaited<ReturnType<CommandRunner>>> | Error) => {
  const calls: Parameters<CommandRunner>[] = [];
  const run: CommandRunner = async (...call) => {
    calls.push(call);
    if (result instanceof Error) throw result;
    return { code: 0, stdout: '', stderr: '', ...result };
  };
  return { run, calls };
};

describe('unitState', () => {
  it.each([
    ['LoadState=loaded\nActiveState=active\n', 'active'],
    ['LoadState=loaded\nActiveState=activating\n', 'active'],
    ['LoadState=loaded\nActiveState=failed\n', 'inactive'],
    ['LoadState=not-found\nActiveState=inactive\n', 'absent'],
  ] as const)('reads %j as %s', async (stdout, state) => {
    expect(await unitState(fakeRunner({ stdout }))).toBe(state);
  });

  it('returns absent without systemd', async () => {
    expect(await unitState(fakeRunner({ code: 1, stderr: 'System has not been booted with systemd' }))).toBe('absent');
    expect(await unitState(fakeRunner(new Error('no systemctl')))).toBe('absent');
  });
});

describe('findNetworkWait', () => {
  const daemon = '98  quorated.service                     start running\n';

  it('names the unit that waits for the network', async () => {
    const stdout = `${daemon}104 systemd-networkd-wait-online.service start running\n`;
    expect(await findNetworkWait(fakeRunner({ stdout }))).toBe('systemd-networkd-wait-online.service');
  });

  it('returns null for other jobs, and without systemd', async () => {
    expect(await findNetworkWait(fakeRunner({ stdout: daemon }))).toBeNull();
    expect(await findNetworkWait(fakeRunner(new Error('no systemctl')))).toBeNull();
  });
});

describe('restartUnit', () => {
  it('calls systemctl and includes its message in the error', async () => {
    const { run, calls } = fakeRunner({});
    await restartUnit({ run });
    expect(calls[0]?.slice(0, 2)).toEqual(['systemctl', ['restart', 'quorated.service']]);
    await expect(restartUnit(fakeRunner({ code: 4, stderr: 'Access denied\n' }))).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      message: expect.stringContaining('Access denied'),
    });
  });
});

describe('notifyUnit', () => {
  it('notifies systemd about this process with a minimal environment', async () => {
    const { run, calls } = fakeRunner({});
    expect(await notifyUnit('/run/systemd/notify', { ready: true, status: 'serving' }, { run })).toBe(true);
    expect(calls[0]?.[1]).toEqual([`--pid=${process.pid}`, '--ready', '--status=serving']);
    expect(Object.keys(calls[0]?.[2].env ?? {}).sort()).toEqual(['NOTIFY_SOCKET', 'PATH']);
  });

  it('returns false without a notify socket or if systemd-notify fails', async () => {
    const { run, calls } = fakeRunner({});
    expect(await notifyUnit(undefined, { status: '' }, { run })).toBe(false);
    expect(calls).toEqual([]);
    expect(await notifyUnit('/x', { status: '' }, fakeRunner(new Error('no systemd-notify')))).toBe(false);
  });
});
