/** Tests `quorate storage` on three simulated hosts with Ceph. The tests share the cluster, and run in order. */
import { StoragePlanSchema } from '@quorate/core/api/storage';
import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { useSimulatedReplica } from './testing/simulated-replica';

const {
  run: quorate,
  runForJson: jsonOf,
  outputOf,
  getCluster,
} = useSimulatedReplica({ replicas: 3, runsVms: true, hasHostService: true });

const FINGERPRINT = 'e'.repeat(32);
const DISKS = [0, 1, 2].map((index) => ({ host: `host-${index}`, id: 'disk-1', fingerprint: FINGERPRINT }));
const TYPED = DISKS.map(({ host, id }) => `--disk ${host}:${id}`).join(' ');
const SCRIPTED = `${DISKS.map(({ host, id }) => `--disk ${host}:${id}@${FINGERPRINT}`).join(' ')} --yes`;

/** Returns a list that collects the requests that would erase disks, and rejects them. */
const recordErasures = async (path: 'storage.enable' | 'storage.addDisks' = 'storage.enable'): Promise<unknown[]> => {
  const requests: unknown[] = [];
  await getCluster().patch(path, (_real, input) => {
    requests.push(input);
    throw new AppError('CONFLICT', { message: 'the test has recorded the request' });
  });
  return requests;
};

describe('quorate storage enable', () => {
  it('is suggested by the status', async () => {
    expect(await outputOf('storage status')).toMatch(/^Replicated storage is not enabled.*\n$/);
  });

  it.each([
    ['no disk and no terminal', '', {}, 'INVALID_INPUT'],
    ['a number that is not listed', '', { firstAnswers: ['1 4 7 99'], answer: 'erase 3 disks' }, 'INVALID_INPUT'],
    ['a disk without a host', '--disk disk-1', {}, 'INVALID_INPUT'],
    ['a wrong confirmation', TYPED, { answer: 'yes' }, 'CONFIRMATION_REQUIRED'],
    ['no terminal', TYPED, {}, 'CONFIRMATION_REQUIRED'],
    ['--yes but no fingerprints', `${TYPED} --yes`, {}, 'CONFIRMATION_REQUIRED'],
    ['a failed check', '--disk host-0:disk-1 --accept-warnings', { answer: 'erase 1 disk' }, 'STORAGE_CHECK_FAILED'],
  ])('erases nothing with %s', async (_, options, terminal, code) => {
    const requests = await recordErasures();
    expect((await quorate(`storage enable ${options}`.trim(), terminal)).err).toContain(code);
    expect(requests).toEqual([]);
  });

  it('prints only the candidates or the plan in a dry run', async () => {
    expect(await outputOf('storage enable --dry-run')).toMatch(/host-2:disk-3 .*e{32}/);
    expect(StoragePlanSchema.parse(await jsonOf(`storage enable ${SCRIPTED} --dry-run`)).disks).toMatchObject(DISKS);
  });

  it('accepts warnings only explicitly, and sends the fingerprints of a script instead of the current ones', async () => {
    const requests = await recordErasures();
    const warning = { id: 'network', host: 'host-1', verdict: 'warn', detail: 'The link is slow.', fix: null } as const;
    await getCluster().patch('storage.plan', async (real) => ({ ...(await real()), checks: [warning] }));
    expect((await quorate(`storage enable ${SCRIPTED}`)).err).toContain('add --accept-warnings');
    expect(requests).toEqual([]);
    await quorate(`storage enable ${SCRIPTED.replaceAll(FINGERPRINT, '1'.repeat(32))} --accept-warnings`);
    expect(requests).toMatchObject([{ disks: DISKS.map(() => ({ fingerprint: '1'.repeat(32) })) }]);
  });

  it('points to --attach instead of offering to erase the disks of a detached cluster', async () => {
    await getCluster().patch('storage.status', async (real) => ({ ...(await real()), state: 'detached' }));
    expect((await quorate(`storage enable ${SCRIPTED}`)).err).toContain('quorate storage enable --attach');
  });

  it('lets the user choose disks, shows what is erased, and names the next steps', async () => {
    const { status, out, err } = await quorate('storage enable', { firstAnswers: ['1, 4 7'], answer: 'erase 3 disks' });
    expect(status, err).toBe(0);
    expect(
      err
        .split('will be erased:')[1]
        ?.match(/host-\d:disk-\d/g)
        ?.slice(0, 3),
    ).toEqual(DISKS.map(({ host, id }) => `${host}:${id}`));
    expect(out).toMatch(/Health .*recovery-kit create/s);
  });
});

describe('changes of replicated storage', () => {
  it('replace the disk that the user has named', async () => {
    const requests = await recordErasures('storage.addDisks');
    const line = 'storage replace-disk host-1:disk-1 --disk host-1:disk-2';
    expect((await quorate(line, { answer: 'erase 1 disk' })).err).toMatch(/disk-1 \(OSD \d\) is removed/);
    expect(requests).toMatchObject([
      { replaces: expect.any(Number), disks: [{ id: 'disk-2', fingerprint: FINGERPRINT }] },
    ]);
  });

  it.each([
    ['remove-disk 7 --yes', 'NOT_FOUND'],
    ['remove-disk 0', 'CONFIRMATION_REQUIRED'],
    ['remove-host host-2', 'CONFIRMATION_REQUIRED'],
    ['repair --restart-daemon 1', 'osd.NUMBER'],
  ])('reject "%s"', async (line, message) => {
    expect((await quorate(`storage ${line}`)).err).toContain(message);
  });

  it('do not ask for a confirmation that the server would reject', async () => {
    const { err } = await quorate('storage remove-host host-2', { answer: 'no' });
    expect(err).toContain('host host-2 cannot be removed, because working disks would remain on 2 hosts');
    const requests = await recordErasures('storage.addDisks');
    const replaced = await quorate('storage replace-disk host-1:disk-1 --disk host-0:disk-2', {
      answer: 'erase 1 disk',
    });
    expect(replaced.err).toContain('cannot be replaced with these disks');
    expect(requests).toEqual([]);
  });

  it('wait for a removal, also while Ceph does not respond or a replica has an older state', async () => {
    const before = await getCluster().api.storage.status.query();
    const responses = [before, { ...before, hosts: [] }, { ...before, isStale: true }];
    await getCluster().spy('storage.removeHost', before);
    await getCluster().patch('storage.status', () => responses.shift() ?? { ...before, hosts: before.hosts.slice(1) });
    expect(await quorate('storage remove-host host-0 --yes --wait')).toMatchObject({
      out: 'Removed host host-0.\n',
      err: expect.stringContaining('waiting for Ceph to respond'),
    });
  });

  it('release and restore the reserve', async () => {
    const requests = await getCluster().spy('storage.setReserve', await getCluster().api.storage.status.query());
    for (const flag of ['--release-reserve', '--restore-reserve']) await outputOf(`storage repair ${flag}`);
    expect(requests).toEqual([{ isReleased: true }, { isReleased: false }]);
  });
});
