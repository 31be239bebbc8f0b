// Runs an S3-compatible object store (s3rver) in the test process, for backup tests.

import { once } from 'node:events';
import { readdirSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import S3rver from 's3rver';

export type ObjectStore = {
  /** The `workers.backup.s3` section for a replica's configuration. */
  readonly config: Readonly<Record<string, string | boolean>>;
  /** Returns the sorted keys in the bucket, except for the owner.json marker files. */
  readonly keys: () => readonly string[];
  /** Returns the path of the file that stores an object's contents. */
  readonly objectPath: (key: string) => string;
  readonly close: () => Promise<void>;
};

const SUFFIX = '._S3rver_object';

/** Starts an object store with one bucket on a free port. */
export const startObjectStore = async (bucket: string): Promise<ObjectStore> => {
  const dir = await mkdtemp(path.join(tmpdir(), 'quorate-objects-'));
  const store = new S3rver({ silent: true, directory: dir, resetOnClose: false, configureBuckets: [{ name: bucket }] });
  await store.configureBuckets();
  const server = createServer(store.callback());
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  // s3rver has a single built-in account, whose access key and secret are both "S3RVER".
  const secretFile = path.join(dir, 'secret');
  writeFileSync(secretFile, 'S3RVER', { mode: 0o600 });
  const { port } = server.address() as AddressInfo;
  return {
    config: {
      endpoint: `http://127.0.0.1:${port}`,
      bucket,
      path_style: true,
      access_key_id: 'S3RVER',
      secret_access_key_path: secretFile,
    },
    keys: () =>
      readdirSync(path.join(dir, bucket), { recursive: true, encoding: 'utf8' })
        .filter((file) => file.endsWith(SUFFIX))
        .map((file) => file.slice(0, -SUFFIX.length))
        .filter((key) => path.basename(key) !== 'owner.json')
        .sort(),
    objectPath: (key) => path.join(dir, bucket, key + SUFFIX),
    close: async () => {
      server.closeAllConnections();
      await new Promise((done) => server.close(done));
      await rm(dir, { recursive: true, force: true });
    },
  };
};
