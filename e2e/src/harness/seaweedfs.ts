// Runs SeaweedFS, an S3 server that enforces Object Lock, for the drills that need versions and locks.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { CreateBucketCommand, DeleteObjectCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { childEnv } from './paths';
import { waitFor } from './wait-for';

const CREDENTIALS = { accessKeyId: 'drill', secretAccessKey: 'drill-secret' };
/** Each service also listens for gRPC on its port plus 10,000. All ports are below the range of ephemeral ports. */
const PORTS = { master: 9_333, volume: 9_340, filer: 9_350, s3: 9_360 };

/** Returns true if setup has provided the program. */
export const hasSeaweedFs = (): boolean => spawnSync('weed', ['version'], { env: childEnv() }).status === 0;

type Options = { readonly dir: string; readonly address: string; readonly bucket: string };

/**
 * Starts a server with one bucket, which has Object Lock and no default retention. The only access key has every
 * permission. `address` is a loopback address that no other server uses, and the log is `weed.log` in `dir`.
 */
export const startSeaweedFs = async ({ dir, address, bucket }: Options) => {
  mkdirSync(dir, { recursive: true });
  const { accessKeyId: accessKey, secretAccessKey: secretKey } = CREDENTIALS;
  const identity = {
    name: 'drill',
    credentials: [{ accessKey, secretKey }],
    actions: ['Admin', 'Read', 'Write', 'List'],
  };
  writeFileSync(path.join(dir, 's3.json'), JSON.stringify({ identities: [identity] }));
  writeFileSync(path.join(dir, 'secret'), secretKey, { mode: 0o600 });
  const args = [
    ...['server', '-dir=.', `-ip=${address}`, '-s3', '-s3.config=s3.json', '-s3.port.iceberg=0'],
    ...Object.entries(PORTS).map(([service, port]) => `-${service}.port=${port}`),
    ...['-filer.localSocket=filer.sock', '-s3.localSocket=s3.sock', '-master.electionTimeout=1s'],
    ...['-master.volumeSizeLimitMB=64', '-volume.max=32', '-volume.minFreeSpace=100MiB'],
  ];
  const log = openSync(path.join(dir, 'weed.log'), 'w');
  const server = spawn('weed', args, { cwd: dir, env: childEnv(), stdio: ['ignore', log, log] });
  closeSync(log);
  const exited = once(server, 'exit');
  const endpoint = `http://${address}:${PORTS.s3}`;
  const client = new S3Client({ endpoint, region: 'us-east-1', forcePathStyle: true, credentials: CREDENTIALS });
  const close = async (): Promise<void> => {
    client.destroy();
    server.kill('SIGKILL');
    await exited;
  };
  const waiting = { timeoutMs: 90_000, description: `SeaweedFS to start (see ${dir}/weed.log)` };
  try {
    await waitFor(
      () => client.send(new CreateBucketCommand({ Bucket: bucket, ObjectLockEnabledForBucket: true })),
      waiting,
    );
    // The volume server registers after the S3 port has opened.
    const probe = { Bucket: bucket, Key: 'probe' };
    const { VersionId } = await waitFor(() => client.send(new PutObjectCommand({ ...probe, Body: 'probe' })), waiting);
    await client.send(new DeleteObjectCommand({ ...probe, VersionId }));
  } catch (error) {
    await close();
    throw error;
  }
  return {
    /** The `workers.backup.s3` section for a replica's configuration. */
    config: { endpoint, bucket, access_key_id: accessKey, secret_access_key_path: path.join(dir, 'secret') },
    secret: secretKey,
    /** A client with the same access key. */
    client,
    close,
  };
};
export type SeaweedFs = Awaited<ReturnType<typeof startSeaweedFs>>;
