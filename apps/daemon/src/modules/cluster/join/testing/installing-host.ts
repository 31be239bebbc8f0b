// Test helpers for the data directory of a joining host, and a realistic commit response to install in it.

import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import type { CommitResponse } from '@quorate/core/join/wire';
import { createClusterCa } from '@quorate/pki/ca';
import { publicKeySha256 } from '@quorate/pki/chain';
import { generateKey } from '@quorate/pki/keys';
import { issueLeaf } from '@quorate/pki/leaf';
import type { InstallPaths } from '../install';

/** Returns the paths of a host that keeps all of its files in `dataDir`. */
export const makeInstallPaths = (dataDir: string): InstallPaths => ({
  dataDir,
  etcdDir: join(dataDir, 'etcd'),
  caCertFile: join(dataDir, 'ca', 'cluster-ca.crt'),
  caKeyFile: join(dataDir, 'ca', 'cluster-ca.key'),
  clusterKeyFile: join(dataDir, 'ca', 'cluster.key'),
  pkiDir: join(dataDir, 'pki'),
});

export const makeDataDir = (): Promise<string> => mkdtemp(join(tmpdir(), 'quorate-install-'));
export const removeDataDir = (dataDir: string): Promise<void> => rm(dataDir, { recursive: true, force: true });

/** The files of a replica that previously formed a single-member cluster. */
const OLD_FILES: Readonly<Record<string, string>> = {
  'identity.json':
    '{"v":1,"clusterId":"0123456789abcdef","memberName":"old","generation":1,"peerUrl":"https://127.0.24.200:2380","joinId":null}',
  'etcd/member/wal/0.wal': 'old wal',
  'etcd/member/snap/db': 'old db',
  'pki/peer.crt': 'old peer',
  'pki/client.key': 'old client key',
  'ca/cluster-ca.crt': 'old ca',
  'ca/cluster-ca.key': 'old ca key',
  'ca/cluster.key': 'old cluster key',
  'members.json': '{"v":1,"members":[]}',
  'access-cache.json': 'old callers',
  'suspension.json': 'old lineage',
  'setup-secret': 'old secret',
};

/** Fills the data directory with the files of a previous cluster. */
export const writeOldData = async (dataDir: string): Promise<void> => {
  for (const [name, text] of Object.entries(OLD_FILES)) {
    await mkdir(dirname(join(dataDir, name)), { recursive: true });
    await writeFile(join(dataDir, name), text);
  }
};

/** Returns the content of every file in the data directory by relative path, except for `join/` and `set-aside/`. */
export const readHostFiles = async (dataDir: string): Promise<Record<string, string>> => {
  const files: Record<string, string> = {};
  for (const entry of await readdir(dataDir, { recursive: true, withFileTypes: true })) {
    const path = relative(dataDir, join(entry.parentPath, entry.name));
    if (entry.isFile() && !/^(join|set-aside)\//.test(path)) files[path] = await readFile(join(dataDir, path), 'utf8');
  }
  return files;
};

/** Creates a CA, a key for a joining host named n1, and the commit response for that host. */
export const makeCommitResponse = async (): Promise<{
  readonly commitResponse: CommitResponse;
  readonly keyPem: string;
  readonly publicKeySha256: string;
}> => {
  const [ca, key] = await Promise.all([createClusterCa({ now: Date.now }), generateKey()]);
  const subject = { clusterId: ca.clusterId, generation: 3, memberName: 'n1', hosts: ['127.0.24.200'] };
  const leaf = (kind: 'peer' | 'replica' | 'server') => issueLeaf(ca, { ...subject, kind }, key.publicKeyPem);
  const commitResponse: CommitResponse = {
    clusterId: ca.clusterId,
    generation: 3,
    generationSinceMs: null,
    memberId: 'abc123',
    caCertPem: ca.certPem,
    certificates: { peerPem: await leaf('peer'), replicaPem: await leaf('replica'), serverPem: await leaf('server') },
    initialCluster: 'n0=https://127.0.24.199:2380,n1=https://127.0.24.200:2380',
    replicaUrls: ['https://127.0.24.199:8443'],
    members: [
      {
        id: 'a1',
        name: 'n0',
        peerUrls: ['https://127.0.24.199:2380'],
        role: 'voter',
        replicaUrl: 'https://127.0.24.199:8443',
        publicUrl: null,
      },
    ],
  };
  return { commitResponse, keyPem: key.keyPem, publicKeySha256: publicKeySha256(key.keyPem) };
};
