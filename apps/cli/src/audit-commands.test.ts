import { createHash } from 'node:crypto';
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { AuditEntry } from '@quorate/core/api/audit';
import { createChainCheck, GENESIS, GENESIS_HASH, sealEntry } from '@quorate/core/audit/chain';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { type FakeServices, fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');
const chain = (length: number): AuditEntry[] => {
  const entries: AuditEntry[] = [];
  for (let seq = 1; seq <= length; seq += 1) {
    const actor = { kind: 'session' as const, name: 'ada', id: 'u1', role: 'admin' };
    const what = {
      action: 'joinTokens.create',
      target: `tok-${seq}`,
      input: '{}',
      before: null,
      after: null,
      result: 'done' as const,
      code: null,
    };
    const where = { at: '2026-01-02T03:04:05.000Z', from: '10.0.0.9', replica: 'n1', requestId: `r-${seq}` };
    entries.push(
      sealEntry({ v: 1, seq, actor, ...what, ...where, prevHash: entries.at(-1)?.hash ?? GENESIS_HASH }, sha256),
    );
  }
  return entries;
};

let directory: string;
let socketPath: string;
let open: AdminSocket | null = null;
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  socketPath = path.join(directory, 'admin.sock');
});
afterEach(async () => {
  await open?.close({ graceMs: 100 });
  await rm(directory, { recursive: true, force: true });
});

const serve = async (entries: readonly AuditEntry[], audit: Partial<FakeServices['audit']> = {}): Promise<void> => {
  const fake = fakeServices();
  const verify = async () => {
    const check = createChainCheck(sha256, GENESIS);
    entries.every(check.add);
    return check.report();
  };
  const own: FakeServices['audit'] = {
    list: async ({ limit }) => ({
      entries: entries.toReversed().slice(0, limit),
      nextCursor: '1',
      searched: entries.length,
    }),
    export: async function* () {
      yield* entries;
    },
    verify,
    ...audit,
  };
  const local = { restart: () => undefined, state: () => Promise.reject(new Error('unused')) as never };
  open = await createAdminSocket({ services: () => ({ ...fake, audit: own }), local, logger: silentLogger });
  await open.listen(socketPath);
};
const quorate = (...args: readonly string[]) => runCommand(['--socket', socketPath, ...args]);
const inDirectory = (name: string) => path.join(directory, name);

describe('quorate audit list', () => {
  it('says who did what to what, and how to see older entries', async () => {
    await serve(chain(3));
    const { status, out } = await quorate('audit', 'list', '--limit', '2');
    expect(status).toBe(0);
    expect(out).toContain('ada    10.0.0.9  joinTokens.create  tok-3');
    expect(out).toContain('Older entries: quorate audit list --cursor 1');
  });

  it('names the option that is wrong', async () => {
    await serve([]);
    const { status, err } = await quorate('audit', 'list', '--since', 'yesterday');
    expect(status).toBe(64);
    expect(err).toContain('--since');
  });
});

describe('quorate audit export', () => {
  it('writes a copy that verifies without a cluster', async () => {
    const entries = chain(2_000);
    await serve(entries);
    const file = inDirectory('audit.ndjson');
    const exported = await quorate('audit', 'export', '--to', file, '--json');
    expect(JSON.parse(exported.out)).toMatchObject({ ok: true, entries: 2_000, lastHash: entries.at(-1)?.hash });
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    const verified = await runCommand(['audit', 'verify', '--file', file]);
    expect([verified.status, verified.out]).toEqual([
      0,
      `The audit log is intact (2000 entries, 1 to 2000).\nLatest hash: ${entries.at(-1)?.hash}\n`,
    ]);
  });

  it('leaves no file behind when the log breaks off on the way', async () => {
    const [first] = chain(1);
    await serve([], {
      export: async function* () {
        if (first !== undefined) yield first;
        throw new Error('lost');
      },
    });
    const { status } = await quorate('audit', 'export', '--to', inDirectory('copy'));
    expect(status).not.toBe(0);
    await expect(stat(inDirectory('copy'))).rejects.toThrow();
    await expect(stat(inDirectory('copy.part'))).rejects.toThrow();
  });
});

describe('quorate audit verify', () => {
  it('says that all is well, and how to compare', async () => {
    const entries = chain(4);
    await serve(entries);
    expect((await quorate('audit', 'verify')).out).toContain(`Latest hash: ${entries.at(-1)?.hash}`);
  });

  it('names the entry that was changed, in the cluster and in a copy', async () => {
    const forged = chain(4).map((entry) => (entry.seq === 3 ? { ...entry, target: 'other' } : entry));
    await serve(forged);
    const live = await quorate('audit', 'verify');
    expect([live.status, live.err]).toEqual([65, expect.stringContaining('entry 3 was modified')]);
    const file = inDirectory('copy');
    await quorate('audit', 'export', '--to', file);
    expect((await readFile(file, 'utf8')).split('\n')).toHaveLength(5);
    expect(await quorate('audit', 'verify', '--file', file, '--json')).toMatchObject({
      status: 65,
      err: expect.stringContaining('AUDIT_CHAIN_INVALID'),
    });
  });

  it('refuses what is no copy of a log', async () => {
    const file = inDirectory('notes');
    await writeFile(file, 'shopping list\n');
    expect(await quorate('audit', 'verify', '--file', file)).toMatchObject({
      status: 65,
      err: expect.stringContaining('line 1 is not a valid audit log entry'),
    });
    await writeFile(file, 'x'.repeat(400_000));
    expect((await quorate('audit', 'verify', '--file', file)).status).toBe(64);
    expect((await quorate('audit', 'verify', '--file', inDirectory('nothing'))).status).toBe(64);
  });
});
