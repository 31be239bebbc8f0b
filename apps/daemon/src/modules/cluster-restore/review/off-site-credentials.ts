/**
 * Keeps the current credentials next to the backups in the object store. A disaster recovery compares its backup with
 * them, so that it returns nothing that was revoked after that backup. See DESIGN.md.
 */

import { buffer } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { isAppError } from '@quorate/core/errors/app-error';
import type { ObjectStore } from '@quorate/host/object-store';
import { systemClock } from '@quorate/kit/clock';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { runLoop } from '@quorate/kit/loop';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import { pathToKey } from '../../../platform/store/walk-records';
import type { BackupFolder } from '../../cluster-backups/snapshots/follow-ups';
import { type DataAtRevision, readLiveKinds } from './data-sets';
import { CREDENTIAL_KINDS, hashGrants } from './keep-revocations';

const RevisionSchema = z.string().regex(/^\d+$/);
// @stored backup/credentials
export const CredentialsFileSchema = z.object({
  v: z.literal(1),
  revision: RevisionSchema,
  /** Each record is [key, base64 value, creation revision, modification revision]. */
  records: z.array(z.tuple([z.string(), z.string(), RevisionSchema, RevisionSchema])),
});

const FILE_NAME = 'credentials.enc';
const ENCRYPTION_CONTEXT = 'off-site credentials';
/** A new leader takes over after at most this time. */
const INTERVAL_MS = 30_000;
/** Limits the rate of reads and uploads, because every user can change credentials. */
const PAUSE_MS = 2_000;

type UploadContext = Pick<ServiceContext, 'clusterKey' | 'etcd' | 'gate' | 'logger' | 'observer' | 'untilServing'>;

/** Uploads the credentials from the leader whenever their grants or the cluster key have changed. */
export const startCredentialUploads = (context: UploadContext, { put, signal }: BackupFolder): void => {
  const { etcd, logger, observer, untilServing } = context;
  let uploaded: string | null = null;
  const upload = async (pass: ExternalPass): Promise<void> => {
    const key = context.clusterKey();
    if (key === null || !observer.feed.get().members.some(({ isSelf, isLeader }) => isSelf && isLeader)) {
      uploaded = null;
      return;
    }
    const credentials = await readLiveKinds(etcd, CREDENTIAL_KINDS, pass);
    const version = `${key.keyId} ${hashGrants(credentials.data)}`;
    if (version !== uploaded) await put(FILE_NAME, await encode(credentials, key), pass);
    uploaded = version;
    await systemClock.sleep(PAUSE_MS, pass);
  };
  const common = { everyMs: INTERVAL_MS, signal, logger };
  const loop = runLoop({
    ...common,
    name: 'credential upload',
    run: (runSignal) => untilServing(runSignal).then(() => context.gate.during(runSignal, upload)),
  });
  for (const kind of CREDENTIAL_KINDS)
    runLoop({
      ...common,
      name: `${kind} watch`,
      run: async (runSignal) => {
        await untilServing(runSignal);
        for await (const _ of etcd.watch({ prefix: pathToKey(`${kind}/`), signal: runSignal })) loop.wake();
      },
    });
};

const encode = async ({ data, revision }: DataAtRevision, { cipher }: ClusterKey): Promise<Buffer> => {
  const file: z.output<typeof CredentialsFileSchema> = {
    v: 1,
    revision: String(revision),
    records: [...data.values()].map(({ key, value, createRevision, modRevision }) => [
      key,
      Buffer.from(value).toString('base64'),
      String(createRevision),
      String(modRevision),
    ]),
  };
  return Buffer.from(cipher.encrypt(await promisify(gzip)(JSON.stringify(file)), ENCRYPTION_CONTEXT));
};

/**
 * Downloads the credentials from the folder of a backup. Passes on the errors of the object store.
 *
 * @returns Null if the folder has none, and `unreadable` if they are corrupt or require a newer cluster key.
 */
export const downloadCredentials = async (
  objects: Pick<ObjectStore, 'get'>,
  { folder, key }: { readonly folder: string; readonly key: Pick<ClusterKey, 'cipher'> },
  signal: AbortSignal,
): Promise<DataAtRevision | 'unreadable' | null> => {
  try {
    const encrypted = await buffer(objects.get(folder + FILE_NAME, signal));
    const text = await promisify(gunzip)(key.cipher.decrypt(encrypted.toString('latin1'), ENCRYPTION_CONTEXT));
    const file = CredentialsFileSchema.safeParse(JSON.parse(text.toString())).data;
    if (file === undefined) return 'unreadable';
    const records = file.records.map(([recordKey, value, created, modified]) => ({
      key: recordKey,
      value: Buffer.from(value, 'base64'),
      createRevision: BigInt(created),
      modRevision: BigInt(modified),
      lease: 0n,
    }));
    return { data: new Map(records.map((kv) => [kv.key, kv])), revision: BigInt(file.revision) };
  } catch (error) {
    if (isAppError(error, 'NOT_FOUND')) return null;
    if (isAppError(error, 'DECRYPTION_FAILED')) return 'unreadable';
    throw error;
  }
};
