// Tests the installation of a join response and its rollback in a temporary data directory, including recovery from a
// crash at each step.

import { access, mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { CommitResponse } from '@quorate/core/join/wire';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { writeIdentity } from '../supervisor/identity';
import { type InstallDeps, type InstallPaths, installJoinResponse } from './install';
import { type JoinerState, joinDir, readJoinerState, writeJoinerState } from './joiner-state';
import { readPendingJoin, undoLocally } from './run-join';
import {
  makeCommitResponse,
  makeDataDir,
  makeInstallPaths,
  readHostFiles,
  removeDataDir,
  writeOldData,
} from './testing/installing-host';
import { NOON_MS } from './testing/join-fixtures';

const IDENTITY = 'identity of n1';
/** The files and directories of a member, in the order in which they are set aside. */
const ITEMS = [
  'identity.json',
  'etcd/member',
  'pki',
  'ca/cluster.key',
  'ca/cluster-ca.key',
  'ca/cluster-ca.crt',
  'members.json',
  'access-cache.json',
  'setup-secret',
  'suspension.json',
];

let commitResponse: CommitResponse;
let keyPem: string;
beforeAll(async () => {
  ({ commitResponse, keyPem } = await makeCommitResponse());
});

let dataDir: string;
let paths: InstallPaths;
beforeEach(async () => {
  dataDir = await makeDataDir();
  paths = makeInstallPaths(dataDir);
  await mkdir(joinDir(dataDir));
  await writeFile(join(joinDir(dataDir), 'join.key'), keyPem);
});
afterEach(() => removeDataDir(dataDir));

const makeState = (overrides: Partial<JoinerState> = {}): JoinerState => ({
  v: 1,
  joinId: 'a'.repeat(32),
  phase: 'admitted',
  name: 'n1',
  replaceLocalData: true,
  setAside: null,
  response: commitResponse,
  ...overrides,
});
const writeAdmittedState = (overrides: Partial<JoinerState> = {}): Promise<JoinerState> =>
  writeJoinerState(dataDir, makeState(overrides));
const deps = (overrides: Partial<InstallDeps> = {}): InstallDeps => ({
  paths,
  nowMs: NOON_MS,
  failpoint: () => undefined,
  report: () => undefined,
  writeIdentity: () => writeFile(join(dataDir, 'identity.json'), IDENTITY),
  ...overrides,
});
/** Resumes the installation from the join state file, as the next start of the daemon does. */
const resumeInstall = async (): Promise<JoinerState> => {
  const state = await readJoinerState(dataDir);
  if (!state) throw new Error('the join state file is missing');
  return installJoinResponse(deps(), state);
};
/** Returns the files that an uninterrupted installation creates. */
const expectedNewFiles = async () => {
  const reference = await makeDataDir();
  try {
    await mkdir(joinDir(reference));
    await writeFile(join(joinDir(reference), 'join.key'), keyPem);
    await installJoinResponse(
      deps({
        paths: makeInstallPaths(reference),
        writeIdentity: () => writeFile(join(reference, 'identity.json'), IDENTITY),
      }),
      makeState(),
    );
    return await readHostFiles(reference);
  } finally {
    await removeDataDir(reference);
  }
};
const expectedOldFiles = async () => {
  const reference = await makeDataDir();
  try {
    await writeOldData(reference);
    return await readHostFiles(reference);
  } finally {
    await removeDataDir(reference);
  }
};

/** Every point at which a crash can interrupt the installation, with a function that produces the resulting state. */
const crashPoints: readonly (readonly [string, () => Promise<void>])[] = [
  ['before anything was done', () => writeAdmittedState().then(() => undefined)],
  [
    'when the folder for the old data was named',
    () => writeAdmittedState({ setAside: 'folder' }).then(() => undefined),
  ],
  ...ITEMS.map(
    (_item, moved) =>
      [
        `when ${moved + 1} of ${ITEMS.length} items were moved`,
        async () => {
          await writeAdmittedState({ setAside: 'folder' });
          await mkdir(join(dataDir, 'set-aside', 'folder'), { recursive: true });
          for (const item of ITEMS.slice(0, moved + 1)) {
            const exists = await access(join(dataDir, item)).then(
              () => true,
              () => false,
            );
            if (exists) await rename(join(dataDir, item), join(dataDir, 'set-aside', 'folder', basename(item)));
          }
        },
      ] as const,
  ),
  ['when the old data was set aside', () => interruptInstall({ failpoint: crashAt('joiner:cleared') })],
  [
    'before the identity was written',
    () => interruptInstall({ writeIdentity: () => Promise.reject(new Error('died')) }),
  ],
  [
    'after the identity was written',
    () =>
      interruptInstall({
        writeIdentity: async () => {
          await writeFile(join(dataDir, 'identity.json'), IDENTITY);
          throw new Error('died');
        },
      }),
  ],
  ['when everything was installed', () => interruptInstall({ failpoint: crashAt('joiner:installed') })],
];
const crashAt = (point: string) => (name: string) => {
  if (name === point) throw new Error('died');
};
const interruptInstall = async (overrides: Partial<InstallDeps>): Promise<void> => {
  await expect(installJoinResponse(deps(overrides), await writeAdmittedState())).rejects.toThrow('died');
};

describe('installJoinResponse', () => {
  it('writes the CA, certificates, keys and identity with owner-only permissions', async () => {
    const state = await installJoinResponse(deps(), await writeAdmittedState());
    expect(state).toMatchObject({ phase: 'installed', setAside: expect.stringMatching(/^\d{8}T\d{6}Z$/) });
    const files = await readHostFiles(dataDir);
    expect(Object.keys(files).sort()).toEqual([
      'ca/cluster-ca.crt',
      'identity.json',
      'pki/peer.crt',
      'pki/peer.key',
      'pki/replica.crt',
      'pki/replica.key',
      'pki/server.crt',
      'pki/server.key',
    ]);
    expect(files['pki/peer.key']).toBe(keyPem);
    for (const file of Object.keys(files))
      if (file !== 'identity.json') expect((await stat(join(dataDir, file))).mode & 0o777).toBe(0o600);
  });

  it('leaves no CA key or cluster key, because they are fetched after the promotion', async () => {
    await writeOldData(dataDir);
    await installJoinResponse(deps(), await writeAdmittedState());
    for (const file of [paths.caKeyFile, paths.clusterKeyFile]) await expect(access(file)).rejects.toThrow();
  });

  it('appends the CA to the replica and server certificates, but not to the etcd peer certificate', async () => {
    await installJoinResponse(deps(), await writeAdmittedState());
    const countCertificates = async (name: string) =>
      ((await readFile(join(paths.pkiDir, name), 'utf8')).match(/BEGIN CERTIFICATE/g) ?? []).length;
    expect(await countCertificates('peer.crt')).toBe(1);
    expect(await countCertificates('replica.crt')).toBe(2);
    expect(await countCertificates('server.crt')).toBe(2);
  });

  it('sets all previous data aside and reports the directory', async () => {
    await writeOldData(dataDir);
    const lines: string[] = [];
    await installJoinResponse(deps({ report: (line) => lines.push(line) }), await writeAdmittedState());
    const [folder] = await readdir(join(dataDir, 'set-aside'));
    const setAsideFiles = await readHostFiles(join(dataDir, 'set-aside', folder ?? ''));
    expect(Object.values(setAsideFiles).sort()).toEqual(Object.values(await expectedOldFiles()).sort());
    expect(lines).toEqual([`moved the previous local data to ${join(dataDir, 'set-aside', folder ?? '')}`]);
  });

  it.each([
    ['keeps the metrics history of the same cluster', true],
    ['sets the metrics history of another cluster aside', false],
  ])('%s', async (_title, isSameCluster) => {
    const clusterId = isSameCluster ? commitResponse.clusterId : '0123456789abcdef';
    const member = { memberName: 'n1', generation: 1, peerUrl: 'https://127.0.24.200:2380', joinId: null };
    await writeIdentity(dataDir, { v: 1, clusterId, ...member, hasServed: true });
    await mkdir(join(dataDir, 'history'));
    await writeFile(join(dataDir, 'history', 'metrics.db'), 'metrics');
    const { setAside } = await installJoinResponse(deps(), await writeAdmittedState());
    expect('history/metrics.db' in (await readHostFiles(dataDir))).toBe(isSameCluster);
    expect((await readdir(join(dataDir, 'set-aside', setAside ?? ''))).includes('history')).toBe(!isSameCluster);
  });

  it('writes the CA again if it was deleted after the installation', async () => {
    const installed = await installJoinResponse(deps(), await writeAdmittedState());
    const files = await readHostFiles(dataDir);
    await rm(deps().paths.caCertFile);
    await installJoinResponse(deps(), installed);
    expect(await readHostFiles(dataDir)).toEqual(files);
  });

  it('does nothing if the join is already installed, and fails without a response from the cluster', async () => {
    const installed = await writeAdmittedState({ phase: 'installed' });
    expect(await installJoinResponse(deps(), installed)).toBe(installed);
    await expect(
      installJoinResponse(deps(), { ...installed, phase: 'requested', response: null }),
    ).rejects.toMatchObject({
      code: 'INTERNAL',
    });
  });
});

describe.each([
  ['a host with existing data', true],
  ['an empty host', false],
] as const)('a crash during installation on %s', (_title, hasOldData) => {
  beforeEach(async () => {
    if (hasOldData) await writeOldData(dataDir);
  });

  it.each(crashPoints)('%s: the next start completes the installation', async (_point, crash) => {
    await crash();
    expect((await resumeInstall()).phase).toBe('installed');
    expect(await readHostFiles(dataDir)).toEqual(await expectedNewFiles());
  });

  it.each(crashPoints)('%s: a rollback restores the previous data', async (_point, crash) => {
    await crash();
    const wasMoved = hasOldData && (await readdir(join(dataDir, 'set-aside')).catch(() => [])).length > 0;
    expect(await undoLocally(paths)).toBe(wasMoved);
    expect(await readHostFiles(dataDir)).toEqual(hasOldData ? await expectedOldFiles() : {});
    expect(await readJoinerState(dataDir)).toBeNull();
  });
});

describe('rolling back a join on the host', () => {
  const installed = async (phase: 'installed' | 'started' = 'started') => {
    await writeOldData(dataDir);
    const state = await installJoinResponse(deps(), await writeAdmittedState());
    await mkdir(join(paths.etcdDir, 'member', 'wal'), { recursive: true });
    await writeFile(join(paths.etcdDir, 'member', 'wal', '0.wal'), 'new wal');
    return writeJoinerState(dataDir, { ...state, phase });
  };

  it('restores the previous data and removes the join state', async () => {
    await installed();
    expect(await undoLocally(paths)).toBe(true);
    expect(await readHostFiles(dataDir)).toEqual(await expectedOldFiles());
    expect(await readdir(join(dataDir, 'set-aside'))).toEqual([]);
    expect(await readPendingJoin(paths)).toBeNull();
  });

  it('does nothing if no join is in progress', async () => {
    await writeOldData(dataDir);
    expect(await undoLocally(paths)).toBe(false);
    expect(await readHostFiles(dataDir)).toEqual(await expectedOldFiles());
  });

  it.each(ITEMS.map((_item, index) => index))(
    'completes at the next start if it was interrupted after removing %i new items',
    async (removed) => {
      const state = await installed();
      await writeJoinerState(dataDir, { ...state, phase: 'undoing' });
      for (const item of ITEMS.slice(0, removed))
        await rename(join(dataDir, item), join(joinDir(dataDir), basename(item))).catch(() => undefined);
      expect(await readPendingJoin(paths)).toBeNull();
      expect(await readHostFiles(dataDir)).toEqual(await expectedOldFiles());
    },
  );

  it.each(ITEMS.map((_item, index) => index))(
    'loses no data if it was interrupted after restoring %i old items',
    async (restored) => {
      const state = await installed();
      const folder = join(dataDir, 'set-aside', state.setAside ?? '');
      for (const item of ITEMS)
        await rename(join(dataDir, item), join(joinDir(dataDir), basename(item))).catch(() => undefined);
      await writeJoinerState(dataDir, { ...state, phase: 'restoring' });
      for (const item of ITEMS.slice(0, restored)) await rename(join(folder, basename(item)), join(dataDir, item));
      expect(await readPendingJoin(paths)).toBeNull();
      expect(await readHostFiles(dataDir)).toEqual(await expectedOldFiles());
    },
  );

  it('is not triggered by reading a join that is in progress', async () => {
    const state = await installed('installed');
    expect(await readPendingJoin(paths)).toEqual(state);
    expect((await readHostFiles(dataDir))['identity.json']).toBe(IDENTITY);
  });
});
