import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { ACCESS_TOKEN, OPERATOR_TOKEN } from '@quorate/daemon/api/testing/fake-access';
import { fakeConsoles } from '@quorate/daemon/api/testing/fake-consoles';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { fakeVms } from '@quorate/daemon/api/testing/fake-vms';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { runCommand } from './testing/run-command';

const ESCAPE = '\u001d';

const serve = async () => {
  const consoles = fakeConsoles();
  const served = await servePublic({ fake: fakeServices({ consoles, vms: fakeVms(true) }) });
  onTestFinished(served.close);
  return { ...served, guests: consoles.opened };
};

/** Somebody at a terminal. */
const sit = (args: readonly string[], token = OPERATOR_TOKEN) => {
  const seat = { shown: '', isRaw: false, type: (_keys: string): void => undefined };
  const raw = (onKeys: (bytes: Buffer) => void) => {
    Object.assign(seat, { isRaw: true, type: (keys: string) => onKeys(Buffer.from(keys)) });
    return {
      write: async (bytes: Uint8Array) => void Object.assign(seat, { shown: seat.shown + bytes }),
      release: () => void Object.assign(seat, { isRaw: false }),
    };
  };
  const sees = (text: RegExp) => vi.waitFor(() => expect(seat.shown).toMatch(text), { timeout: 10_000 });
  return {
    seat,
    sees,
    ended: runCommand(['vm', 'console', ...args], {
      env: args.includes('--socket') ? {} : { QUORATE_TOKEN: token },
      raw,
    }),
  };
};

describe('quorate vm console', () => {
  it('passes keys, comes back when the node has ended it, and is left by its escape key', async () => {
    const { url, guests } = await serve();
    const { seat, sees, ended } = sit(['web1', '--endpoint', url]);
    await sees(/web1 login: $/);
    // The answer of a terminal to a question in the log is nobody's key.
    seat.type('\u001b[24;1Rada');
    await sees(/login: ada$/);
    guests[0]?.push(null);
    await sees(/login: ada.*login: $/s);
    seat.type(ESCAPE);
    expect(await ended).toMatchObject({ status: 0, err: expect.stringContaining('Reconnecting to the console') });
    expect(seat.isRaw).toBe(false);
  });

  it('ends with its session, and gives the terminal back', async () => {
    const { url, services } = await serve();
    const { seat, sees, ended } = sit(['web1', '--endpoint', url], ACCESS_TOKEN);
    await sees(/login: $/);
    services.endSession();
    expect(await ended).toMatchObject({ status: 77, err: expect.stringContaining('has expired or was revoked') });
    expect(seat.isRaw).toBe(false);
  });

  it('works for root, over the admin socket', async () => {
    const dir = await mkdtemp(path.join(tmpdir(), 'console-'));
    const services = fakeServices();
    const local = {
      restart: () => undefined,
      state: () => ({ pid: 1, stage: 'serving' as const, memberName: 'n1', dataDir: dir, log: [], error: null }),
    };
    const socket = await createAdminSocket({ services: () => services, local, logger: silentLogger });
    onTestFinished(() => socket.close().then(() => rm(dir, { recursive: true })));
    await socket.listen(path.join(dir, 'admin.sock'));
    const { seat, sees, ended } = sit(['web1', '--socket', path.join(dir, 'admin.sock')]);
    await sees(/login: $/);
    seat.type(ESCAPE);
    expect((await ended).status).toBe(0);
  });

  it('does not wait for one that it never had, and prints the log without one', async () => {
    const { url, guests } = await serve();
    expect(await sit(['far', '--endpoint', url]).ended).toMatchObject({
      status: 69,
      err: expect.stringContaining('node n9, which hosts VM far, is not responding'),
    });
    expect(
      await runCommand(['vm', 'logs', 'web1', '--endpoint', url], { env: { QUORATE_TOKEN: OPERATOR_TOKEN } }),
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
    const ended = runCommand(['vm', 'logs', 'web1', '-f', '--endpoint', url], {
      env: { QUORATE_TOKEN: OPERATOR_TOKEN },
      signal: interrupt.signal,
      onOut,
    });
    await expect.poll(() => output.text, { timeout: 10_000 }).toMatch(/web1 login: $/);
    guests[0]?.push('kernel panic');
    await expect.poll(() => output.text, { timeout: 10_000 }).toMatch(/kernel panic$/);
    guests[0]?.push(null);
    await expect.poll(() => output.text, { timeout: 10_000 }).toMatch(/kernel panic.*login: $/s);
    interrupt.abort();
    expect(await ended).toMatchObject({ status: 130, err: expect.stringContaining('Reconnecting') });
  });
});
