// Tests `quorate vm console` and `quorate vm logs` against a real replica, whose guests only echo their input.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { createEchoConsoles } from '@quorate/daemon/api/testing/echo-consoles';
import { useRealApi } from '@quorate/daemon/main/testing/real-api';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { runCommand } from './testing/run-command';
import { getToken } from './testing/samples';

const ESCAPE = '\u001d';

const api = useRealApi('127.0.61.4');

const serve = async () => {
  const consoles = createEchoConsoles();
  const vms = { ...api.services.vms, consoleLog: async () => ({ text: 'web1 login: ' }) };
  const services = { ...api.services, consoles, vms };
  return { ...(await api.serve({ services: () => services })), services, consoles, guests: consoles.opened };
};

/** Starts `quorate vm console` in a fake raw terminal, which the test can type into and read from. */
const startConsole = (args: readonly string[], token = getToken(api.as.operator)) => {
  const terminal = { shown: '', isRaw: false, type: (_keys: string): void => undefined };
  const raw = (onKeys: (bytes: Buffer) => void) => {
    Object.assign(terminal, { isRaw: true, type: (keys: string) => onKeys(Buffer.from(keys)) });
    return {
      write: async (bytes: Uint8Array) => void Object.assign(terminal, { shown: terminal.shown + bytes }),
      release: () => void Object.assign(terminal, { isRaw: false }),
    };
  };
  const waitForOutput = (text: RegExp) => vi.waitFor(() => expect(terminal.shown).toMatch(text), { timeout: 10_000 });
  return {
    terminal,
    waitForOutput,
    result: runCommand(['vm', 'console', ...args], {
      env: args.includes('--socket') ? {} : { QUORATE_TOKEN: token },
      raw,
    }),
  };
};

describe('quorate vm console', () => {
  it('forwards keystrokes, reconnects when the node closes the console, and exits on the escape key', async () => {
    const { url, guests } = await serve();
    const { terminal, waitForOutput, result } = startConsole(['web1', '--endpoint', url]);
    await waitForOutput(/web1 login: $/);
    // The terminal's reply to a cursor position query in the replayed log must not be forwarded as input.
    terminal.type('\u001b[24;1Rada');
    await waitForOutput(/login: ada$/);
    guests[0]?.push(null);
    await waitForOutput(/login: ada.*login: $/s);
    terminal.type(ESCAPE);
    expect(await result).toMatchObject({ status: 0, err: expect.stringContaining('Reconnecting to the console') });
    expect(terminal.isRaw).toBe(false);
  });

  it('does not reconnect to another VM that has taken the name', async () => {
    const { url, consoles, guests } = await serve();
    const { terminal, waitForOutput, result } = startConsole(['web1', '--endpoint', url]);
    await waitForOutput(/login: $/);
    vi.spyOn(consoles, 'find').mockResolvedValue({ id: 'other', name: 'web1', node: 'n1' });
    guests[0]?.push(null);
    expect((await result).err).toContain('another VM has its name now');
    expect(guests).toHaveLength(1);
    expect(terminal.isRaw).toBe(false);
  });

  it('exits and restores the terminal when the session is revoked', async () => {
    const { url } = await serve();
    const session = await api.signIn();
    const { terminal, waitForOutput, result } = startConsole(['web1', '--endpoint', url], getToken(session.headers));
    await waitForOutput(/login: $/);
    await session.end();
    expect(await result).toMatchObject({ status: 77, err: expect.stringContaining('has expired or was revoked') });
    expect(terminal.isRaw).toBe(false);
  });

  it('works over the admin socket', async () => {
    const dir = await mkdtemp(path.join(tmpdir(), 'console-'));
    const { services } = await serve();
    const local = {
      restart: () => undefined,
      state: () => ({ pid: 1, stage: 'serving' as const, memberName: 'n1', dataDir: dir, log: [], error: null }),
    };
    const socket = await createAdminSocket({ services: () => services, local, logger: silentLogger });
    onTestFinished(() => socket.close().then(() => rm(dir, { recursive: true })));
    await socket.listen(path.join(dir, 'admin.sock'));
    const { terminal, waitForOutput, result } = startConsole(['web1', '--socket', path.join(dir, 'admin.sock')]);
    await waitForOutput(/login: $/);
    terminal.type(ESCAPE);
    expect((await result).status).toBe(0);
  });

  it('fails without retrying if the first connection fails, and "vm logs" opens no console', async () => {
    const { url, guests } = await serve();
    expect(await startConsole(['far', '--endpoint', url]).result).toMatchObject({
      status: 69,
      err: expect.stringContaining('host n9, which runs VM far, is not responding'),
    });
    expect(
      await runCommand(['vm', 'logs', 'web1', '--endpoint', url], {
        env: { QUORATE_TOKEN: getToken(api.as.operator) },
      }),
    ).toMatchObject({
      status: 0,
      out: 'web1 login: ',
    });
    expect(guests).toEqual([]);
  });
});

describe('quorate vm logs -f', () => {
  it('prints new output until it is interrupted, and reconnects when the node closes the console', async () => {
    const { url, guests } = await serve();
    const interrupt = new AbortController();
    const output = { text: '' };
    const onOut = (text: string) => void Object.assign(output, { text });
    const result = runCommand(['vm', 'logs', 'web1', '-f', '--endpoint', url], {
      env: { QUORATE_TOKEN: getToken(api.as.operator) },
      signal: interrupt.signal,
      onOut,
    });
    await expect.poll(() => output.text, { timeout: 10_000 }).toMatch(/web1 login: $/);
    guests[0]?.push('kernel panic');
    await expect.poll(() => output.text, { timeout: 10_000 }).toMatch(/kernel panic$/);
    guests[0]?.push(null);
    await expect.poll(() => output.text, { timeout: 10_000 }).toMatch(/kernel panic.*login: $/s);
    interrupt.abort();
    expect(await result).toMatchObject({ status: 130, err: expect.stringContaining('Reconnecting') });
  });
});
