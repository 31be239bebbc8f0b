import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ConfigSchema } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, expect, it } from 'vitest';
import { resolvePaths } from '../../../config/paths';
import { createFailedJoin } from './failed-join';
import { newJoinerState, readJoinerState, writeJoinerState } from './joiner-state';

let dataDir: string;
afterEach(() => rm(dataDir, { recursive: true, force: true }));

/** The data that this host had before it joined, by their paths in the data directory. */
const OLD = [
  'ca/cluster-ca.crt',
  'ca/cluster-ca.key',
  'ca/cluster.key',
  'members.json',
  'pki/peer.crt',
  'etcd/member/wal/0.wal',
  'setup-secret',
];
const FOLDER = '20260101T000000Z';

it('moves the old data back once when the failure here and the word of the cluster meet', async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-failed-'));
  const config = ConfigSchema.parse({ data_dir: dataDir, etcd: { name: 'n1' } });
  const paths = resolvePaths(config);
  for (const file of OLD) {
    const top = file.startsWith('etcd/') ? file.slice('etcd/'.length) : file.replace(/^ca\//, '');
    const aside = join(dataDir, 'set-aside', FOLDER, top);
    await mkdir(dirname(aside), { recursive: true });
    await writeFile(aside, `old ${file}`);
  }
  await writeJoinerState(dataDir, { ...newJoinerState('n1', true), phase: 'started', setAside: FOLDER });
  const told: string[] = [];
  const there = new AppError('JOIN_ROLLED_BACK', { message: 'the joining host aborted the join' });
  let heard: Promise<void> | null = null;
  const failed = createFailedJoin({
    config,
    paths: { ...paths, etcdDir: paths.etcdDataDir, pkiDir: join(dataDir, 'pki') },
    request: () => ({ urls: [], caFingerprint: '', token: { text: '' } }),
    identity: async () => null,
    holdsLog: async () => false,
    logger: silentLogger,
    report: () => undefined,
    onJoinFailed: async ({ code }) => void told.push(code),
    restart: () => void told.push('restart'),
    // Who follows the join hears at once that it is over.
    stopEtcd: async () => {
      await Promise.resolve();
      heard ??= failed.takeBack({ error: there, isFromEarlierRun: false });
    },
  });
  const here = new AppError('ETCD_START_FAILED', { message: 'the port is taken', data: { reason: 'address-in-use' } });
  await failed.giveUp(here);
  await heard;
  for (const file of OLD) expect(await readFile(join(dataDir, file), 'utf8')).toBe(`old ${file}`);
  expect(await readJoinerState(dataDir)).toBeNull();
  expect(told).toEqual(['ETCD_START_FAILED', 'restart']);
});
