// Checks what a user learns before a disk outgrows its pool, and before a host with the last copy of a file is removed.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { useSimulatedReplica } from './testing/simulated-replica';

const { run: quorate, runForJson: jsonOf, outputOf, getCluster } = useSimulatedReplica({ runsVms: true });
const SHORTAGE = /storage pool local has only .* free/;

const writeTemporaryFile = async (text: string): Promise<string> => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-space-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  await writeFile(join(dir, 'file.yaml'), text);
  return join(dir, 'file.yaml');
};
const listSizes = async (): Promise<number[]> =>
  (await jsonOf('vm disk list web')).disks.map(({ sizeBytes }: { sizeBytes: number }) => sizeBytes / 2 ** 30);

it('asks before a disk is enlarged or added beyond the free space of its pool', async () => {
  await getCluster().createVm('web', { pool: 'local', powerState: 'stopped' });
  await outputOf('vm resize web 2G');
  for (const command of ['vm resize web 5000G', 'vm disk create web 5000G']) {
    const { err } = await quorate(command);
    expect(err).toMatch(SHORTAGE);
    expect(err).toContain('CONSEQUENCES_NOT_ACCEPTED');
  }
  expect((await quorate('vm resize web 5000G', { answer: 'n' })).err).toContain('you declined');
  expect(await listSizes()).toEqual([2]);
  await outputOf('vm disk create web 5000G --yes');
  expect(await listSizes()).toEqual([2, 5_000]);
});

it('asks in the plan of a manifest', async () => {
  const vm = await jsonOf('vm show web');
  vm.spec.disks[0].size = '4000GiB';
  const file = await writeTemporaryFile(JSON.stringify(vm));
  const { status, out, err } = await quorate(`apply -f ${file}`);
  expect(status).not.toBe(0);
  expect(out + err).toMatch(SHORTAGE);
  expect(err).toMatch(/to fix: To accept this, run the command again with --yes\.\n$/);
  for (const answer of ['n', 'No', ''])
    expect(await quorate(`apply -f ${file}`, { answer })).toMatchObject({
      status: 64,
      err: expect.stringContaining('you declined, so nothing was changed'),
    });
  expect((await quorate(`apply -f ${file}`, { answer: 'yse' })).err).toContain('did not match "yes"');
  expect(await listSizes()).toEqual([2, 5_000]);
  await outputOf(`apply -f ${file} --yes --wait`);
  expect(await listSizes()).toEqual([4_000, 5_000]);
});

it('warns about a new VM whose disk exceeds the free space', async () => {
  const { status, err } = await quorate('vm create big --pool local --memory 64M --disk 5000G --no-start');
  expect(status, err).toBe(0);
  expect(err).toMatch(SHORTAGE);
});

it('does not remove the host that has the only copy of a file', async () => {
  await outputOf(`file put ${await writeTemporaryFile('content')}`);
  const { out, err } = await quorate('host remove host-0 --force --yes');
  expect(out + err).toContain('host-0 may have the only copy of these files: file.yaml');
});
