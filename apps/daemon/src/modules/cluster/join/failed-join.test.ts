import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ConfigSchema } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, expect, it } from 'vitest';
import { resolvePaths } from '../../../config/paths';
import { createJoinFailureHandler } from './failed-join';
import { newJoinerState, readJoinerState, writeJoinerState } from './joiner-state';

let dataDir: string;
afterEach(() => rm(dataDir, { recursive: true, force: true }));

/** The files that this host had before the join, relative to the data directory. */
const OLD_FILES = [
  'ca/cluster-ca.crt',
  'ca/cluster-ca.key',
  'ca/cluster.key',
  'members.json',
  'pki/peer.crt',
  'etcd/member/wal/0.wal',
  'setup-secret',
];
const SET_ASIDE_FOLDER = '20260101T000000Z';

it('restores the old data only once when a local failure and a rollback by the cluster coincide', async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-failed-'));
  const config = ConfigSchema.parse({ data_dir: dataDir, etcd: { name: 'n1' } });
  const paths = resolvePaths(config);
  for (const file of OLD_FILES) {
    const relativePath = file.startsWith('etcd/') ? file.slice('etcd/'.length) : file.replace(/^ca\//, '');
    const setAsidePath = join(dataDir, 'set-aside', SET_ASIDE_FOLDER, relativePath);
    await mkdir(dirname(setAsidePath), { recursive: true });
    await writeFile(setAsidePath, `old ${file}`);
  }
  await writeJoinerState(dataDir, { ...newJoinerState('n1', true), phase: 'started', setAside: SET_ASIDE_FOLDER });
  const calls: string[] = [];
  const clusterError = new AppError('JOIN_ROLLED_BACK', { message: 'the joining host aborted the join' });
  let rollback: Promise<void> | null = null;
  const handler = createJoinFailureHandler({
    config,
    paths: { ...paths, etcdDir: paths.etcdDataDir, pkiDir: join(dataDir, 'pki') },
    request: () => ({ urls: [], caFingerprint: '', token: { text: '' } }),
    identity: async () => null,
    hasWriteAheadLog: async () => false,
    logger: silentLogger,
    report: () => undefined,
    onJoinFailed: async ({ code }) => void calls.push(code),
    restart: () => void calls.push('restart'),
    // Simulate the progress loop learning of the cluster's rollback while the local abort is running.
    stopEtcd: async () => {
      await Promise.resolve();
      rollback ??= handler.rollBack({ error: clusterError, isFromEarlierRun: false });
    },
  });
  const localError = new AppError('ETCD_START_FAILED', {
    message: 'the port is taken',
    data: { reason: 'address-in-use' },
  });
  await handler.abort(localError);
  await rollback;
  for (const file of OLD_FILES) expect(await readFile(join(dataDir, file), 'utf8')).toBe(`old ${file}`);
  expect(await readJoinerState(dataDir)).toBeNull();
  expect(calls).toEqual(['ETCD_START_FAILED', 'restart']);
});
