// Tests `quorate storage` against the daemon's admin socket with fake services.

import { EnableStorageInputSchema, StoragePlanSchema } from '@quorate/core/api/storage';
import { StorageStatusSchema } from '@quorate/core/storage/schemas';
import { fakeReplicatedStorage } from '@quorate/daemon/api/testing/fake-replicated-storage';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { fakeImages } from '@quorate/daemon/api/testing/fake-storage';
import { fakeVms } from '@quorate/daemon/api/testing/fake-vms';
import { describe, expect, it } from 'vitest';
import { useFakeDaemon } from './testing/fake-daemon';
import type { CommandOptions } from './testing/run-command';

type Storage = ReturnType<typeof fakeReplicatedStorage>;

const daemon = useFakeDaemon();
const FINGERPRINT = 'b'.repeat(32);
const DISKS = [0, 1, 2].map((index) => ({
  host: `quorate-${index}`,
  id: `SERIAL-B${index}`,
  fingerprint: FINGERPRINT,
}));
const TYPED = DISKS.map(({ host, id }) => `--disk ${host}:${id}`).join(' ');
const SCRIPTED = `${DISKS.map(({ host, id }) => `--disk ${host}:${id}@${FINGERPRINT}`).join(' ')} --yes`;
const WARNING = {
  id: 'network',
  host: 'quorate-1',
  verdict: 'warn',
  detail: 'The link has 1 Gbit/s.',
  fix: null,
} as const;

const quorate = (line: string, options?: CommandOptions) => daemon.run(line.split(' '), options);

/** `requests` collects the requests that would erase disks. */
const serve = ({ vms = fakeVms(true) } = {}) => {
  const fake = fakeReplicatedStorage();
  const requests: unknown[] = [];
  const record =
    <Input, Mutation, Result>(call: (input: Input, mutation: Mutation) => Result) =>
    (input: Input, mutation: Mutation) => {
      requests.push(input);
      return call(input, mutation);
    };
  const storage: { -readonly [Name in keyof Storage]: Storage[Name] } = {
    ...fake,
    enable: record(fake.enable),
    addDisks: record(fake.addDisks),
  };
  daemon.fake = fakeServices({ storage, vms });
  return { storage, requests };
};

const serveEnabled = async (options?: Parameters<typeof serve>[0]) => {
  const served = serve(options);
  await quorate(`storage enable ${SCRIPTED} --no-wait`);
  served.requests.length = 0;
  return served;
};

describe('quorate storage enable', () => {
  it('lets the user choose disks, shows what is erased, and names the next steps', async () => {
    const { requests } = serve();
    const { status, out, err } = await quorate('storage enable', { firstAnswers: ['1, 3 5'], answer: 'erase 3 disks' });
    expect(status).toBe(0);
    expect(requests).toEqual([EnableStorageInputSchema.parse({ disks: DISKS })]);
    expect(err).toMatch(/3 +quorate-1:SERIAL-B1 +\/dev\/sdb/);
    expect(err).toContain('no longer supports Ceph 18');
    expect(err.split('will be erased:')[1]?.match(/quorate-\d:\S+/g)).toEqual(
      DISKS.map(({ host, id }) => `${host}:${id}`),
    );
    expect(out).toMatch(/Health +healthy.*recovery-kit create.*vm protect/s);
  });

  it.each([
    ['no disk and no terminal', '', {}, 'INVALID_INPUT'],
    ['a number that is not listed', '', { firstAnswers: ['1 3 5 9'], answer: 'erase 3 disks' }, 'INVALID_INPUT'],
    ['a disk without a host', '--disk SERIAL-B0', {}, 'INVALID_INPUT'],
    ['a wrong confirmation', TYPED, { answer: 'yes' }, 'CONFIRMATION_REQUIRED'],
    ['no terminal', TYPED, {}, 'CONFIRMATION_REQUIRED'],
    ['--yes but no fingerprints', `${TYPED} --yes`, {}, 'CONFIRMATION_REQUIRED'],
    [
      'a failed check',
      '--disk quorate-0:SERIAL-B0 --accept-warnings',
      { answer: 'erase 1 disk' },
      'STORAGE_CHECK_FAILED',
    ],
  ])('erases nothing with %s', async (_, options, terminal, code) => {
    const { requests } = serve();
    expect((await quorate(`storage enable ${options}`.trim(), terminal)).err).toContain(code);
    expect(requests).toEqual([]);
  });

  it('prints only the candidates or the plan in a dry run', async () => {
    const { requests } = serve();
    expect((await quorate('storage enable --dry-run')).out).toMatch(/quorate-2:SERIAL-C2 .*c{32}/);
    const { status, out, err } = await quorate(`storage enable ${SCRIPTED} --dry-run --json`);
    expect([status, err]).toEqual([0, '']);
    expect(StoragePlanSchema.parse(JSON.parse(out)).disks).toMatchObject(DISKS);
    expect(requests).toEqual([]);
  });

  it('explains the alternatives instead of prompting if fewer than three hosts have a disk', async () => {
    const { storage } = serve();
    storage.setPlan({ candidates: [], checks: [{ ...WARNING, verdict: 'fail', detail: 'Use an NFS server.' }] });
    const { err, questions } = await quorate('storage enable', { answer: '1' });
    expect(err).toMatch(/Use an NFS server.*STORAGE_CHECK_FAILED/s);
    expect(questions).toEqual([]);
  });

  it.each([
    [`${SCRIPTED} --accept-warnings`, {}],
    [TYPED, { answer: 'erase 3 disks' }],
  ])('accepts warnings only explicitly: %s', async (options, terminal) => {
    const { storage, requests } = serve();
    storage.setPlan({ checks: [WARNING] });
    expect((await quorate(`storage enable ${SCRIPTED}`)).err).toContain('add --accept-warnings');
    expect(requests).toEqual([]);
    const { status, questions } = await quorate(`storage enable ${options}`, terminal);
    expect(status).toBe(0);
    expect(questions.every((question) => question.includes('accept the warnings'))).toBe(true);
  });

  it('sends the fingerprints of a script instead of the current ones, and prints one JSON document', async () => {
    const { requests } = serve();
    const { out, err } = await quorate(`storage enable ${SCRIPTED.replaceAll(FINGERPRINT, '1'.repeat(32))} --json`);
    expect(requests).toMatchObject([{ disks: DISKS.map(() => ({ fingerprint: '1'.repeat(32) })) }]);
    expect([StorageStatusSchema.parse(JSON.parse(out)).state, err]).toEqual(['enabled', '']);
  });

  it('fails with the error of the operation, and then resumes without a new selection', async () => {
    const { storage, requests } = serve();
    const failure = { code: 'HOST_COMMAND_FAILED', message: 'apt failed', hint: null, log: '' };
    storage.enable = async (input) => {
      requests.push(input);
      return daemon.fake.operations.add({ kind: 'storage.add-disks', title: 'Set-up', state: 'failed', failure });
    };
    const failed = await quorate(`storage enable ${SCRIPTED}`);
    expect([failed.out, failed.err]).toEqual(['', expect.stringContaining('HOST_COMMAND_FAILED: apt failed')]);
    storage.setStatus({ state: 'incomplete' });
    await quorate('storage enable --no-wait');
    expect(requests[1]).toMatchObject({ disks: [] });
  });

  it('follows a set-up that is still running', async () => {
    const { storage, requests } = serve();
    const task = daemon.fake.operations.add({ kind: 'storage.add-disks', title: 'Set-up', state: 'running' });
    storage.setStatus({ state: 'incomplete', taskId: task.id });
    expect((await quorate('storage enable --no-wait')).out).toContain(`quorate task show --wait ${task.id}`);
    expect(requests).toEqual([]);
  });

  it('points to "attach" instead of offering to erase the disks of a detached cluster', async () => {
    const { storage, requests } = serve();
    storage.setStatus({ state: 'detached' });
    expect((await quorate(`storage enable ${SCRIPTED}`)).err).toContain('quorate storage enable --attach');
    expect((await quorate('storage enable --attach --pool ssd')).out).toContain('storage pool ssd');
    expect(requests).toEqual([]);
  });
});

describe('quorate storage status', () => {
  it('says how to start', async () => {
    serve();
    expect((await quorate('storage status')).out).toMatch(/^Replicated storage is not enabled.*\n$/);
  });

  it('shows the health, the recovery, the capacity, the disks and the remedies', async () => {
    const { storage } = await serveEnabled();
    const disk = {
      osd: 1,
      id: 'S1\u001b[2J',
      state: 'down',
      sizeBytes: 2 ** 40,
      usedBytes: null,
      latencyMs: null,
    } as const;
    storage.setStatus({
      health: 'degraded',
      recovery: { percent: 62, remainingSeconds: 300 },
      capacity: {
        usableBytes: 800 * 2 ** 30,
        safeBytes: 400 * 2 ** 30,
        usedBytes: 200 * 2 ** 30,
        isReserveReleased: false,
      },
      hosts: [{ name: 'n2', isOnline: false, monitor: 'down', disks: [disk] }],
      problems: [{ severity: 'warning', message: 'A disk is down.', remedy: 'Start the host.' }],
    });
    expect((await quorate('storage status')).out).toMatchInlineSnapshot(`
      "Health           degraded: VMs work, but another failure may stop them
      Recovery         62% done, about 5 min left
      Capacity         200 GiB of 800 GiB used (25%)
      After a failure  400 GiB (stay below this, so that Ceph has space to recover)
      Pool             replicated
      Ceph             18.2.7 (no longer supported upstream)

      HOST          MONITOR  OSD  DISK    STATE   SIZE  USED  LATENCY
      n2 (offline)  down     1    S1 [2J  down   1 TiB     -        -

      warning: A disk is down.
        to fix: Start the host.
      "
    `);
  });
});

describe('changes of disks and hosts', () => {
  it('replaces the disk that the user has named', async () => {
    const { requests } = await serveEnabled();
    const line = 'storage replace-disk quorate-1:SERIAL-B1 --disk quorate-1:SERIAL-C1';
    expect((await quorate(line, { answer: 'erase 1 disk' })).err).toContain('SERIAL-B1 (OSD 1) is removed');
    expect(requests).toMatchObject([{ replaces: 1, disks: [{ id: 'SERIAL-C1', fingerprint: 'c'.repeat(32) }] }]);
  });

  it('removes a disk or a host only after a confirmation, and can keep the disk', async () => {
    await serveEnabled();
    const listRemoving = async () => (await quorate('storage status')).out.match(/SERIAL-\w+(?= +removing)/g) ?? [];
    expect((await quorate('storage remove-disk 7 --yes')).err).toContain('NOT_FOUND');
    expect((await quorate('storage remove-disk 0', { answer: '0' })).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate('storage remove-host quorate-2')).err).toContain('CONFIRMATION_REQUIRED');
    expect(await listRemoving()).toEqual([]);
    await quorate('storage remove-disk 0', { answer: 'SERIAL-B0' });
    await quorate('storage remove-host quorate-2', { answer: 'quorate-2' });
    expect(await listRemoving()).toEqual(['SERIAL-B0', 'SERIAL-B2']);
    await quorate('storage remove-disk --cancel osd.0');
    expect(await listRemoving()).toEqual(['SERIAL-B2']);
  });

  it('restarts a daemon', async () => {
    await serveEnabled();
    expect((await quorate('storage repair --restart-daemon 1')).err).toContain('osd.NUMBER');
    expect((await quorate('storage status')).out).toMatch(/SERIAL-B1 +up .* 2 ms/);
    await quorate('storage repair --restart-daemon osd.1');
    expect((await quorate('storage status')).out).toMatch(/SERIAL-B1 +down/);
  });

  it('waits for a removal, also while Ceph does not respond', async () => {
    const { storage } = await serveEnabled();
    const enabled = storage.setStatus({ recovery: { percent: 40, remainingSeconds: 90 } });
    const responses = [enabled, { ...enabled, hosts: [] }, { ...enabled, hosts: enabled.hosts.slice(1) }];
    storage.status = async () => responses.shift() ?? enabled;
    expect(await quorate('storage remove-host quorate-0 --yes --wait')).toMatchObject({
      status: 0,
      err: 'copying data, about 1 min 30 s left (40%)\nwaiting for Ceph to respond\n',
      out: 'Removed host quorate-0.\n',
    });
  }, 20_000);

  it('stops waiting if the removal is canceled', async () => {
    const { storage } = await serveEnabled();
    storage.removeDisk = async () => storage.setStatus({});
    expect((await quorate('storage remove-disk 0 --yes --wait')).err).toContain('is no longer being removed');
  });

  it('does not take the older state of another replica for a canceled removal', async () => {
    const { storage } = await serveEnabled();
    const before = storage.setStatus({});
    const removed = { ...before, hosts: before.hosts.slice(1) };
    const responses = [before, { ...before, isStale: true }, before];
    storage.status = async () => responses.shift() ?? removed;
    expect((await quorate('storage remove-disk 0 --yes --wait')).out).toContain('Removed disk');
  });

  it('releases and restores the reserve, and acknowledges the release', async () => {
    await serveEnabled();
    const run = async (verb: string) => JSON.parse((await quorate(`storage ${verb} --json`)).out);
    expect(await run('release-reserve')).toMatchObject({ capacity: { isReserveReleased: true } });
    expect(await run('restore-reserve')).toMatchObject({ capacity: { isReserveReleased: false } });
    expect(await run('acknowledge')).toMatchObject({ release: { isAcknowledged: true } });
  });
});

it('filters images by their labels, and shows the labels in the details', async () => {
  daemon.fake = fakeServices({ images: fakeImages(true) });
  await daemon.run(['image', 'set', 'installer', '--label', 'os=debian']);
  expect(JSON.parse((await daemon.run(['image', 'list', '-l', 'os=debian', '--json'])).out).items).toMatchObject([
    { metadata: { name: 'installer' } },
  ]);
  expect((await daemon.run(['image', 'show', 'installer'])).out).toMatch(/^Labels +os=debian$/m);
});
