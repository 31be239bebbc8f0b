/** A replica without a vote, through its life. Meanwhile every replica replaces its issuing CA each ten seconds, which nobody is to notice. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { chromiumPath, launchBrowser, takePicture } from '../harness/browser';
import { expectPage } from '../harness/expect-page';
import { otherEtcd } from '../harness/other-etcd';
import { OWN_PROGRAMS, withEtcd } from '../harness/programs';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { startClientWrites } from '../traffic/client-writes';

const WAIT = { timeoutMs: 60_000 };

describe('a standby', () => {
  const programs = withEtcd(OWN_PROGRAMS, otherEtcd('3.7').dir);
  const config = { rotateEvery: '10s', promoteInterval: '1s', rejoin: 'approval' } as const;
  const present = useCluster('standbys', { count: 4, founders: 3, block: 134, story: true, programs, config });
  const run = async (via: Replica, ...args: string[]) =>
    expectSuccess(args.join(' '), await via.quorate(args, WAIT)).stdout;
  const roles = async (via: Replica) =>
    (await present().members(via)).members
      .map(({ role, phase }) => `${role}${phase === 'ready' ? '' : ` ${phase}`}`)
      .join();
  const untilRoles = (via: Replica, wanted: string) =>
    waitFor(async () => expect(await roles(via)).toBe(wanted) ?? true, {
      ...WAIT,
      what: `${via.name} to list ${wanted}`,
    });

  it('is what a voter becomes without a restart, and lets another one join', async () => {
    const { found, join, replica, replicas, waitVoters, status, adminToken } = present();
    const first = await found();
    const far = replica(2);
    const spare = replica(3);
    await waitVoters(first, ['quorate-0', 'quorate-1', 'quorate-2']);
    expect((await first.quorate(['cluster', 'member', 'demote', far.name, '--yes'])).stderr).toContain(
      'MEMBER_REMOVE_UNSAFE',
    );
    const pid = far.pid();
    const writes = startClientWrites({ replicas: replicas.slice(0, 2), adminToken });
    expect(await run(first, 'cluster', 'member', 'demote', far.name, '--yes', '--force')).toContain('is now a standby');
    await far.waitReady(WAIT);
    expect(far.pid()).toBe(pid);
    const { invitation } = JSON.parse(await run(far, 'cluster', 'join-token', 'create', '--standby', '--json'));
    expectSuccess('join', await join(spare, { invitation }));
    spare.start();
    await spare.waitReady(WAIT);
    await untilRoles(spare, 'voter,voter,standby,standby');
    expect((await status(first)).healthChecks.filter(({ code }) => code.startsWith('LEARNER'))).toEqual([]);
    await run(spare, 'cluster', 'member', 'promote', far.name, '--yes');
    await untilRoles(far, 'voter,voter,voter,standby');
    expect((await writes.stop()).failed).toEqual([]);
  });

  it('reads what was acknowledged elsewhere, writes, and gives space back', async () => {
    const voter = present().replica(0);
    const standby = present().replica(3);
    for (let round = 0; round < 20; round += 1) {
      const [writer, reader] = round % 2 === 0 ? [voter, standby] : [standby, voter];
      await writer.tell('kv.put', { key: 'master', value: String(round) });
      expect(await reader.ask('kv.get', { key: 'master' })).toMatchObject({ value: String(round) });
    }
    expect(await run(standby, 'kv', 'get', 'master', '--local')).toContain('19');
    await run(standby, 'file', 'put', standby.configFile);
    await expect.poll(() => run(voter, 'file', 'list'), { timeout: 30_000 }).toContain('4 of 4');
    expect(
      (await standby.call({ method: 'POST', path: '/v1/cluster/database/defragment', token: present().adminToken() }))
        .status,
    ).toBe(202);
    const state = () => standby.ask('database.defragmentStatus');
    await waitFor(async () => expect(await state()).toMatchObject({ phase: 'done' }) ?? true, {
      ...WAIT,
      what: 'the space to be given back',
    });
  });

  it.runIf(chromiumPath() !== null)(
    'serves the page, which says when it steps in and what a demotion costs',
    async () => {
      const standby = present().replica(3);
      const browser = await launchBrowser(chromiumPath() ?? '');
      onTestFinished(() => browser.close());
      const { page } = await browser.openPage({ width: 1500 });
      const press = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
      await page.goto(`${standby.publicUrl}/replicas#token=${present().adminToken()}`);
      await expectPage(page.getByText('3 voters, 1 standby').first()).toBeVisible({ timeout: 20_000 });
      await takePicture(page, 'standby-members');
      await press(standby.name);
      await press(`Change role ${standby.name}: details`);
      await page.getByLabel('Replace a failed voter').selectOption('After 10m');
      await takePicture(page, 'standby-role');
      await press('Change role');
      await expect
        .poll(async () => (await present().members(standby)).members.at(-1)?.replacesAfterMs, { timeout: 20_000 })
        .toBe(600_000);
      await page.goto(`${standby.publicUrl}/replicas`);
      await press('quorate-1');
      await press('Demote quorate-1: details');
      await expectPage(page.getByRole('list', { name: 'Consequences' })).toContainText('would tolerate none afterward');
      await expectPage(page.getByRole('button', { name: 'Demote quorate-1', exact: true })).toBeDisabled();
      await takePicture(page, 'standby-demote');
      await page.goto(`${standby.publicUrl}/certificates`);
      await expectPage(page.getByRole('main')).toContainText('Issuing CA');
      await takePicture(page, 'standby-certificates');
    },
  );

  it('comes back as one, and takes the place of a leader that died, which stands by when it is back', async () => {
    const { replica, replicas, leader, events } = present();
    const standby = replica(3);
    await run(standby, 'cluster', 'member', 'set', standby.name, '--replaces-after', '10s');
    await standby.kill();
    standby.start();
    await standby.waitReady(WAIT);
    const dead = await leader(replicas);
    await dead.killAll();
    await waitFor(() => standby.tell('kv.put', { key: 'master', value: 'later' }), {
      ...WAIT,
      what: 'a write through the next leader',
    });
    await untilRoles(standby, 'voter,voter,voter');
    dead.start();
    await dead.waitReady(WAIT);
    await untilRoles(standby, replicas.map((one) => (one === dead ? 'standby' : 'voter')).join());
    expect(await dead.ask('kv.get', { key: 'master' })).toMatchObject({ value: 'later' });
    const told = async (name: string) => (await events(standby, name)).map(({ type }) => type).reverse();
    expect(
      (await told(standby.name)).filter((type) => ['member.standby-ready', 'member.promoted'].includes(type)),
    ).toEqual(['member.standby-ready', 'member.promoted']);
    expect(await told(standby.name)).toContain('certificates.rotated');
  });

  it('is left behind by a restore, and stands by again when it is let in', async () => {
    const { replica, replicas, members } = present();
    const voter = replica(3);
    const { name } = (await members(voter)).members.find(({ role }) => role === 'standby') ?? { name: '' };
    await run(voter, 'backup', 'create', '--replica', voter.name, '--wait');
    const [{ name: snapshot }] = JSON.parse(await run(voter, 'backup', 'list', '--json')).snapshots;
    await voter.tell('kv.put', { key: 'master', value: 'lost' });
    await run(voter, 'restore', 'apply', snapshot, '--yes');
    await waitFor(() => run(voter, 'cluster', 'rejoin', 'approve', name), {
      ...WAIT,
      everyMs: 1_000,
      what: `${name} to ask`,
    });
    await untilRoles(voter, replicas.map((one) => (one.name === name ? 'standby' : 'voter')).join());
    const back = replicas.find((one) => one.name === name) ?? voter;
    await back.waitReady(WAIT);
    expect(await back.ask('kv.get', { key: 'master' })).toMatchObject({ value: 'later' });
  });
});

describe('a cluster with a standby', () => {
  const from = otherEtcd('3.6');
  const to = otherEtcd('3.7');
  const programs = withEtcd(OWN_PROGRAMS, from.dir);
  const present = useCluster('standbys-renewed', {
    count: 4,
    founders: 3,
    block: 135,
    story: true,
    programs,
    config: { promoteInterval: '1s' },
  });
  const run = async (via: Replica, ...args: string[]) =>
    expectSuccess(args.join(' '), await via.quorate(args, { timeoutMs: 240_000 })).stdout;
  /** All four are what they were, and the standby writes and reads. */
  const expectWhole = async (value: string): Promise<void> => {
    const { members, replica } = present();
    const roles = async () => (await members(replica(3))).members.map(({ role, phase }) => `${role} ${phase}`);
    await expect
      .poll(roles, { timeout: WAIT.timeoutMs })
      .toEqual(['voter ready', 'voter ready', 'voter ready', 'standby ready']);
    await replica(3).tell('kv.put', { key: 'master', value });
    expect(await replica(0).ask('kv.get', { key: 'master' })).toMatchObject({ value });
  };

  it('gets another CA and another cluster key, which the standby holds as the voters do', {
    timeout: 400_000,
  }, async () => {
    const { found, join, replica, replicas, status, waitVoters } = present();
    const first = await found();
    const standby = replica(3);
    await waitVoters(first, ['quorate-0', 'quorate-1', 'quorate-2']);
    const { invitation } = JSON.parse(await run(first, 'cluster', 'join-token', 'create', '--standby', '--json'));
    expectSuccess('join', await join(standby, { invitation }));
    standby.start();
    await standby.waitReady(WAIT);
    await expectWhole('before');
    const before = (await status(standby)).caFingerprint;
    await run(first, 'ca', 'rotate', 'start', '--yes');
    await expectWhole('rotated');
    await run(standby, 'cluster-key', 'rotate', '--yes');
    expect((await status(standby)).caFingerprint).not.toBe(before);
    for (const file of ['ca/cluster-ca.key', 'ca/cluster.key'])
      await expect
        .poll(() => new Set(replicas.map(({ dataDir }) => readFileSync(path.join(dataDir, file), 'utf8'))).size, {
          timeout: 20_000,
        })
        .toBe(1);
  });

  it('goes over to the next etcd, the standby too, and no write fails', { timeout: 400_000 }, async () => {
    const { replica, replicas, adminToken } = present();
    const writes = startClientWrites({ replicas, adminToken });
    await run(replica(0), 'upgrade', 'start', '--etcd', path.join(to.dir, 'etcd'), '--yes');
    expect((await writes.stop()).failed).toEqual([]);
    expect(await replica(3).ask('upgrade.status')).toMatchObject({
      upgrade: { state: 'done', replicas: replicas.map(() => ({ etcd: to.version })) },
    });
    await expectWhole('upgraded');
  });
});
