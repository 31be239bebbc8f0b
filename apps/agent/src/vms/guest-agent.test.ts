// Tests the use of the guest agent against a simulated guest, because a real agent would freeze the test host.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HOUR_MS } from '@quorate/core/units';
import { silentLogger } from '@quorate/kit/logger';
import { createAcceleratedClock } from '@quorate/kit/testing/accelerated-clock';
import { detachedLauncher } from '@quorate/qemu/launcher';
import type { Qmp } from '@quorate/qemu/qmp';
import { listenSocket } from '@quorate/qemu/sockets';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startGuestAgent } from './guest-agent';
import { startThawHelper } from './thaw-helper';

const MAC = '52:54:00:00:00:01';
const launcher = detachedLauncher('');
const { signal } = new AbortController();

const toInterface = (mac: string, addresses: readonly string[]) => ({
  'hardware-address': mac,
  'ip-addresses': addresses.map((address) => ({ 'ip-address': address })),
});

const setUp = async () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-guest-agent-'));
  const socketPath = join(dir, 'qga.sock');
  const clock = createAcceleratedClock(200);
  const guest = {
    isChannelOpen: true,
    status: 'running',
    isFrozen: false,
    clockOffsetMs: 0,
    blocked: [] as string[],
    getInterfaces: (): unknown => [toInterface(MAC, ['10.0.0.5'])],
    commands: [] as string[],
    channelQueries: 0,
    reportChanges: 0,
  };
  const setFrozen = (isFrozen: boolean): number => {
    guest.isFrozen = isFrozen;
    return 1;
  };
  const handlers: Record<string, (args: { id: number; time: number }) => unknown> = {
    'guest-sync-delimited': ({ id }) => id,
    'guest-fsfreeze-status': () => (guest.isFrozen ? 'frozen' : 'thawed'),
    'guest-fsfreeze-freeze': () => setFrozen(true),
    'guest-fsfreeze-thaw': () => setFrozen(false),
    'guest-get-time': () => (clock.now() + guest.clockOffsetMs) * 1e6,
    'guest-set-time': ({ time }) => Object.assign(guest, { clockOffsetMs: time / 1e6 - clock.now() }) && {},
    'guest-network-get-interfaces': () => guest.getInterfaces(),
  };
  const stopListening = await listenSocket(socketPath, (socket) => {
    // The channel still holds responses to an earlier client.
    socket.write('{"return": 7}\n\xff{"return": -1}\n{"retu', 'latin1');
    socket.setEncoding('latin1').on('data', (text: string) => {
      for (const line of text.match(/\{.*/g) ?? []) {
        const { execute, arguments: args } = JSON.parse(line);
        guest.commands.push(execute);
        const response = guest.blocked.includes(execute)
          ? { error: { desc: 'the command is disabled' } }
          : { return: handlers[execute]?.(args) };
        socket.write(`${execute === 'guest-sync-delimited' ? '\xff' : ''}${JSON.stringify(response)}\n`, 'latin1');
      }
    });
  });
  const listeners: Parameters<Qmp['listen']>[0][] = [];
  const qmp: Pick<Qmp, 'run' | 'listen'> = {
    run: async (command) => {
      if (command === 'query-status') return { status: guest.status };
      guest.channelQueries += 1;
      return [{ filename: 'disconnected:unix:qga.sock,server=on', 'frontend-open': guest.isChannelOpen }];
    },
    listen: (listener) => {
      listeners.push(listener);
      return () => undefined;
    },
  };
  const run = new AbortController();
  onTestFinished(() => {
    run.abort();
    stopListening();
    rmSync(dir, { recursive: true, force: true });
  });
  const emit = (event: string): void => {
    for (const listener of listeners) listener(event, {});
  };
  return {
    guest,
    emit,
    socketPath,
    stopAgent: () => run.abort(),
    start: (isNewProcess = false) =>
      startGuestAgent({
        ...{ clock, socketPath, isNewProcess, logger: silentLogger, signal: run.signal },
        launcher,
        getMonitor: () => qmp as Qmp,
        getMacs: () => [MAC],
        onReportChange: () => (guest.reportChanges += 1),
      }),
    waitForPolls: async (count: number): Promise<void> => {
      const target = guest.channelQueries + count;
      const wakeAndCount = (): number => {
        emit('VSERPORT_CHANGE');
        return guest.channelQueries;
      };
      await expect.poll(wakeAndCount, { interval: 2, timeout: 20_000 }).toBeGreaterThan(target);
    },
  };
};

describe("a guest's addresses", () => {
  it("include only valid, routable addresses of the VM's NICs, and at most eight per NIC", async () => {
    const { guest, start } = await setUp();
    const many = Array.from({ length: 20 }, (_, index) => `fd00::${index + 1}`);
    guest.getInterfaces = () => [
      { name: 'tun0' },
      toInterface('02:42:00:00:00:01', ['172.17.0.1']),
      toInterface(MAC, ['fe80::1', '169.254.1.1', '\u001b[2J', '<b>', ...many, '10.0.0.5']),
    ];
    await expect
      .poll(start().getReport)
      .toEqual({ nics: [{ mac: MAC, addresses: ['10.0.0.5', ...many.slice(0, 7)] }] });
  });

  it('are kept while the guest is paused, and removed when the guest agent exits', async () => {
    const { guest, start, waitForPolls } = await setUp();
    const { getReport } = start();
    await expect.poll(getReport).toBeDefined();
    guest.status = 'paused';
    await waitForPolls(2);
    expect(getReport()).toBeDefined();
    guest.isChannelOpen = false;
    await expect.poll(getReport).toBeUndefined();
  });

  it('are removed when the guest sends more than a session may hold', async () => {
    const { guest, start } = await setUp();
    const { getReport } = start();
    await expect.poll(getReport).toBeDefined();
    guest.getInterfaces = () => [{ ...toInterface(MAC, ['10.0.0.5']), name: 'x'.repeat(2 ** 21) }];
    await expect.poll(getReport).toBeUndefined();
  });

  it('change the status only a limited number of times', async () => {
    const { guest, start, waitForPolls } = await setUp();
    guest.getInterfaces = () => [toInterface(MAC, [`10.0.0.${guest.channelQueries}`])];
    start();
    await waitForPolls(15);
    expect(guest.reportChanges).toBe(10);
  });
});

describe("a guest's clock", () => {
  it('is set after a resume, and not otherwise', async () => {
    const { guest, start, emit, waitForPolls } = await setUp();
    guest.clockOffsetMs = -HOUR_MS;
    start();
    await waitForPolls(2);
    expect(guest.clockOffsetMs).toBe(-HOUR_MS);
    emit('RESUME');
    await expect.poll(() => Math.abs(guest.clockOffsetMs)).toBeLessThan(HOUR_MS / 2);
  });

  it('is set in a process that has loaded a snapshot, after the file systems have been thawed', async () => {
    const { guest, start } = await setUp();
    Object.assign(guest, { clockOffsetMs: -HOUR_MS, isFrozen: true });
    start(true);
    await expect.poll(() => guest.commands).toContain('guest-set-time');
    expect(guest.commands.slice(0, guest.commands.indexOf('guest-set-time'))).toContain('guest-fsfreeze-thaw');
  });
});

describe("a guest's file systems", () => {
  it('stay frozen during the work, and are thawed even if the work fails', async () => {
    const { guest, start, emit } = await setUp();
    const { whileFrozen } = start();
    const work = async () => {
      emit('RESUME');
      expect(guest.isFrozen).toBe(true);
    };
    expect(await whileFrozen(work, signal)).toBe(true);
    expect(guest.isFrozen).toBe(false);
    await expect(whileFrozen(() => Promise.reject(new Error('no space')), signal)).rejects.toThrow('no space');
    expect(guest.isFrozen).toBe(false);
  });

  it('are thawed later if the thaw fails', async () => {
    const { guest, start } = await setUp();
    guest.blocked = ['guest-fsfreeze-thaw'];
    expect(await start().whileFrozen(async () => undefined, signal)).toBe(false);
    expect(guest.isFrozen).toBe(true);
    guest.blocked = [];
    await expect.poll(() => guest.isFrozen).toBe(false);
  });

  it('are thawed by the next node agent if an agent died during a freeze', async () => {
    const { guest, start } = await setUp();
    guest.isFrozen = true;
    start();
    await expect.poll(() => guest.isFrozen).toBe(false);
  });

  it.each([
    ['blocks the command', { blocked: ['guest-fsfreeze-freeze'] }, true],
    ['has no agent', { isChannelOpen: false }, false],
    ['is paused', { status: 'paused' }, false],
  ])('are not frozen if the guest %s, and the work still runs', async (_, change, isContacted) => {
    const { guest, start } = await setUp();
    Object.assign(guest, change);
    let runs = 0;
    expect(await start().whileFrozen(async () => (runs += 1), signal)).toBe(false);
    expect(runs).toBe(1);
    expect(guest.commands.length > 0).toBe(isContacted);
  });
});

describe('the thaw helper', { timeout: 30_000 }, () => {
  it('thaws the file systems when the agent disconnects without having thawed them', async () => {
    const { guest, start, stopAgent } = await setUp();
    const wasFrozen = await start().whileFrozen(async () => {
      expect(guest.isFrozen).toBe(true);
      stopAgent();
    }, signal);
    expect(wasFrozen).toBe(false);
    await expect.poll(() => guest.isFrozen, { timeout: 20_000 }).toBe(false);
  });

  it('thaws the file systems after its timeout if the agent hangs', async () => {
    const { guest, socketPath } = await setUp();
    guest.isFrozen = true;
    await startThawHelper(launcher, { socketPath, timeoutMs: 500 }, signal);
    await expect.poll(() => guest.isFrozen, { timeout: 20_000 }).toBe(false);
  });
});
