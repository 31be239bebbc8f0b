/**
 * Three replicas go over to other programs in one upgrade, one after the other: to the files of Quorate that were put on their hosts, then from an etcd that
 * newer ones refuse to the newest, a minor version at a time. All under constant writes, of which none fails.
 */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { UpgradeOutputSchema, type UpgradeStatus } from '@quorate/core/api/upgrade';
import { QUORATE_VERSION } from '@quorate/core/version';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { fillDatabase } from '../bench/fill-database';
import { otherEtcd } from '../harness/other-etcd';
import { childEnv, executable, testDir } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { startClientWrites } from '../traffic/client-writes';
import { backupDirOf } from './restore-story';

const dir = backupDirOf('upgrade');
/** Where Quorate is installed for this drill. */
const installed = testDir('upgrade-installed');
const NEXT = '9.9.9';
const three = ['quorate-0', 'quorate-1', 'quorate-2'];
const [from, ...way] = (['stale', '3.5', '3.6', '3.7'] as const).map(otherEtcd);

const statusAt = async (replica: Replica): Promise<UpgradeStatus | null> =>
  UpgradeOutputSchema.parse(await replica.ask('upgrade.status')).upgrade;

/** What systemd does with the status that a daemon ends with where its program was exchanged. */
const supervise = (replicas: readonly Replica[]): void => {
  for (const replica of replicas) if (!replica.isRunning() && replica.exit()?.code === 75) replica.start();
};

describe('upgrading three replicas', () => {
  beforeAll(() => {
    rmSync(installed, { recursive: true, force: true });
    cpSync(path.dirname(executable('quorated')), path.join(installed, 'dist'), { recursive: true });
    // systemd tells a process that it was started by it; here the process tells itself.
    const text = `process.env.SYSTEMD_EXEC_PID = String(process.pid);\nawait import(${JSON.stringify(path.join(installed, 'dist/quorated.mjs'))});\n`;
    writeFileSync(path.join(installed, 'quorated.mjs'), text);
  });
  afterAll(() => {
    for (const one of [dir, installed]) rmSync(one, { recursive: true, force: true });
  });
  const programs = {
    executable: (name: 'quorated' | 'quorate') =>
      name === 'quorated' ? path.join(installed, 'quorated.mjs') : executable(name),
    childEnv: (extra = {}) => childEnv({ PATH: `${from?.dir}:${process.env['PATH']}`, ...extra }),
  };
  const present = useCluster('upgrade', {
    count: 3,
    block: 111,
    story: true,
    programs,
    config: { workers: { backup: { dir } } },
  });

  it('brings all to the next programs, one after the other', { timeout: 400_000 }, async () => {
    const cluster = present();
    await cluster.found();
    // As learners that were promoted: that is what the old etcd does not write down.
    await cluster.grow(cluster.replica(1));
    await cluster.grow(cluster.replica(2));
    await fillDatabase(cluster.replica(0), 10);
    const program = path.join(installed, 'dist/quorated-program.js');
    writeFileSync(program, readFileSync(program, 'latin1').replaceAll(`"${QUORATE_VERSION}"`, `"${NEXT}"`), 'latin1');
    const named = way.map(({ dir: at }) => path.join(at, 'etcd'));
    expectSuccess(
      'a snapshot',
      await cluster.replica(0).quorate(['backup', 'create', '--replica', cluster.replica(0).name, '--wait']),
    );
    const snapshot = readdirSync(dir, { recursive: true, encoding: 'utf8' }).find((name) => name.endsWith('.db')) ?? '';
    const writes = startClientWrites(cluster);
    const begun = expectSuccess(
      'start',
      await cluster.replica(1).quorate(['upgrade', 'start', '--etcd', ...named, '--yes', '--no-wait', '--json']),
    );
    const rounds = [{ program: 'quorate', version: NEXT }, ...way.map(({ version }) => ({ program: 'etcd', version }))];
    expect(UpgradeOutputSchema.parse(JSON.parse(begun.stdout)).upgrade?.rounds).toMatchObject(rounds);
    // Whatever else restarts replicas keeps away. The leader is asked: it restarts last.
    const [rotation, restore] = await Promise.all([
      cluster.replica(0).quorate(['ca', 'rotate', 'start', '--yes', '--no-wait']),
      cluster.replica(0).quorate(['restore', 'plan', path.basename(snapshot)]),
    ]);
    expect(rotation.stderr).toContain('an upgrade is in progress');
    expect(`${restore.stdout}${restore.stderr}`).toContain('an upgrade is in progress');
    const startedAt = performance.now();
    let told = '';
    await waitFor(
      async () => {
        supervise(cluster.replicas);
        const now = await statusAt(cluster.replica(0));
        if (now !== null && now.now !== told)
          process.stderr.write(`${Math.round(performance.now() - startedAt)} ms: ${now.state} ${now.now}\n`);
        told = now?.now ?? told;
        return now?.state === 'done' || now?.state === 'stopped';
      },
      { timeoutMs: 300_000, everyMs: 200, what: 'the upgrade to be over' },
    );
    const seen = await writes.stop();
    process.stderr.write(`${JSON.stringify(seen)}\n`);
    const last = way.at(-1)?.version;
    expect(await statusAt(cluster.replica(2))).toMatchObject({
      state: 'done',
      replicas: three.map(() => ({ quorate: NEXT, etcd: last })),
    });
    expect(seen.failed).toEqual([]);
  });
});
