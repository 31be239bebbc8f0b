/**
 * Encrypts a snapshot while it is uploaded, so that the file on the replica stays as it is. The object and its manifest
 * form an ordinary encrypted backup, which every restore accepts. See "Encryption in the object store" in DESIGN.md.
 */
import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import type { CatalogRecord } from '@quorate/core/cluster-backups/snapshots/catalog';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { AppError } from '@quorate/core/errors/app-error';
import { encryptSnapshot } from '@quorate/etcd/snapshot-codec';
import type { ObjectStore } from '@quorate/host/object-store';
import { createReadStream } from '@quorate/kit/isolated-fs';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import { deriveSnapshotKey } from '@quorate/pki/snapshot-keys';
import { signManifest } from './snapshot-dir';

type EncryptedUpload = {
  readonly objectKey: string;
  readonly path: string;
  readonly manifest: Manifest;
  readonly clusterKey: ClusterKey;
};

/** age adds a tag to each chunk of the payload (https://age-encryption.org/v1). An empty payload has one chunk. */
const AGE = { chunkBytes: 64 * 1024, tagBytes: 16 };

/** Fails before its end if the file has changed, so that the upload is not completed. */
async function* readVerified({ path, manifest }: EncryptedUpload): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path, { highWaterMark: 2 ** 20 })) {
    hash.update(chunk);
    yield chunk;
  }
  if (hash.digest('hex') !== manifest.sha256)
    throw new AppError('SNAPSHOT_CORRUPT', { message: `${path} has changed since it was verified` });
}

/**
 * Uploads a plain or compressed snapshot, and returns the signed manifest of the encrypted object.
 *
 * @throws AppError `SNAPSHOT_CORRUPT` if the file does not match its manifest, and the errors of the object store.
 */
export const uploadEncrypted = async (
  objects: ObjectStore,
  upload: EncryptedUpload,
  options: Parameters<ObjectStore['putStream']>[2],
): Promise<Manifest> => {
  const { objectKey, manifest, clusterKey } = upload;
  const { sizeBytes: fileBytes, sha256, encoding, signature } = manifest;
  const { compression = 'none', plainSizeBytes = fileBytes, plainSha256 = sha256 } = encoding ?? {};
  const key = deriveSnapshotKey(clusterKey);
  const format = { compression, key, databaseBytes: plainSizeBytes };
  let sizeBytes = fileBytes + AGE.tagBytes * Math.max(0, Math.ceil(fileBytes / AGE.chunkBytes) - 1);
  for await (const chunk of encryptSnapshot(Readable.from([]), format)) sizeBytes += chunk.length;
  const hash = createHash('sha256');
  async function* encrypt(): AsyncGenerator<Uint8Array> {
    for await (const chunk of encryptSnapshot(readVerified(upload), format)) {
      hash.update(chunk);
      yield chunk;
    }
  }
  await objects.putStream(objectKey, { content: encrypt(), sizeBytes }, options).catch((cause: unknown) => {
    if (!(cause instanceof AppError) || cause.code !== 'FILE_CORRUPT') throw cause;
    throw new AppError('SNAPSHOT_CORRUPT', { message: `${upload.path} has changed since it was verified`, cause });
  });
  return signManifest(
    {
      ...manifest,
      sizeBytes,
      sha256: hash.digest('hex'),
      encoding: { compression, encryption: 'cluster-key', keyId: key.keyId, plainSizeBytes, plainSha256 },
      source: { sizeBytes: fileBytes, sha256, signature, ...(encoding && { encoding }) },
    },
    clusterKey,
  );
};

/** Converts the manifest in a bucket to the fields of a catalog record, which describe the file on the replicas. */
export const describeUploaded = (stored: Manifest): Pick<CatalogRecord, 'manifest' | 'encrypted'> => {
  const { source, encoding, ...common } = stored;
  if (source === undefined || encoding?.keyId == null) return { manifest: stored };
  return { manifest: { ...common, ...source }, encrypted: { keyId: encoding.keyId, sizeBytes: stored.sizeBytes } };
};
