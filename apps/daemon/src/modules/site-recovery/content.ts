/**
 * Lists the cluster's content and its copies in the object store. Content is what neither a cluster backup nor a VM
 * backup contains: the replicated files, and the images that exist only on nodes.
 */

import type { FileContent } from '@quorate/core/api/files';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { baseImageName } from '@quorate/core/storage/image-calls';
import type { EncryptedObject } from '@quorate/host/encrypted-object';
import type { StoredObject } from '@quorate/host/object-read';
import { getEncryptedSize } from '@quorate/kit/age';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import { createPoolsStore } from '../resources/definitions/pool';
import { type ReadyImage, toReadyImage } from '../storage/pools/ready-image';
import type { SiteDeps } from './deps';

/** `id` includes the checksum of the content, so the copy with that ID never becomes outdated. */
export type Content = { readonly id: string; readonly name: string } & (
  | { readonly kind: 'file'; readonly file: FileContent }
  | { readonly kind: 'image'; readonly image: ReadyImage; readonly baseSha256: string | undefined }
);
/** A copy in the object store. `isOwn` is false for a copy that an earlier lineage of the cluster uploaded. */
export type ContentCopy = StoredObject & EncryptedObject & { readonly isOwn: boolean };
export type ContentBucket = Awaited<ReturnType<typeof openBucket>>;

/** Lists the complete files, and the ready images that no file contains. */
export const listContent = async ({ files, resources }: SiteDeps, signal: AbortSignal): Promise<Content[]> => {
  const stored = await files.listStored(signal);
  const images = (await createPoolsStore(resources).images.read(signal)).all().flatMap(({ value }): Content[] => {
    const image = value.phase === 'ready' && value.file === null ? toReadyImage(value) : null;
    if (image === null) return [];
    return [{ kind: 'image', id: baseImageName(image), name: image.name, image, baseSha256: value.baseSha256 }];
  });
  return [...stored.map((file): Content => ({ kind: 'file', id: file.sha256, name: file.name, file })), ...images];
};

/** Returns true if a reachable replica or node has the content. */
export const isAvailable = async (deps: SiteDeps, content: Content, signal: AbortSignal): Promise<boolean> => {
  if (content.kind === 'file') return deps.files.isAvailable(content.file, signal);
  for await (const { copy } of deps.pools.lookUpImageCopies(content.image, signal)) if (copy) return true;
  return false;
};

/**
 * Lists the copies in the object store, and keeps the connection open while `use` runs.
 *
 * @throws AppError `CONFLICT` if no object store is configured, `CLUSTER_KEY_MISSING`, and the store's errors.
 */
export const withContentBucket = async <T>(
  deps: SiteDeps,
  signal: AbortSignal,
  use: (bucket: ContentBucket) => Promise<T>,
): Promise<T> => {
  const bucket = await openBucket(deps, signal);
  return use(bucket).finally(bucket.objects.close);
};

const openBucket = async (deps: SiteDeps, signal: AbortSignal) => {
  const settings = await deps.policy.bucket(signal);
  if (settings === null)
    throw new AppError('CONFLICT', {
      message: 'site recovery requires an object store, but none is configured',
      hint: advice`Configure an object store with ${step('edit-cluster-backup-policy', null, '--s3-endpoint URL --s3-bucket NAME')}.`,
    });
  const clusterKey = deps.clusterKey();
  if (clusterKey === null)
    throw new AppError('CLUSTER_KEY_MISSING', {
      message: 'this host does not have the cluster key yet',
      data: { isFinal: false },
    });
  const folder = toContentFolder(settings.current);
  const folders = [folder, ...settings.former.toReversed().map(toContentFolder)];
  const objects = await settings.open();
  const listed = await Promise.all(folders.map((prefix) => objects.list(prefix, signal))).catch((error: unknown) => {
    objects.close();
    throw error;
  });
  const byKey = new Map(listed.flat().map((object) => [object.key, object]));
  return {
    settings,
    objects,
    folder,
    /** The objects in this lineage's folder. */
    ownObjects: listed[0] ?? [],
    /** Returns the object in which to store a new copy. */
    nameCopy: (content: Content): EncryptedObject => toObject(folder, content, clusterKey),
    /** Returns the complete copies that this cluster can decrypt, with the latest lineage first. */
    findCopies: (content: Content): ContentCopy[] =>
      folders.flatMap((prefix) =>
        [clusterKey, ...(clusterKey.former ?? [])].flatMap((candidate) => {
          const object = toObject(prefix, content, candidate);
          const stored = byKey.get(object.key);
          return stored === undefined || !hasExpectedSize(stored, content)
            ? []
            : [{ ...stored, ...object, isOwn: prefix === folder }];
        }),
      ),
  };
};

/** Without a checksum, an upload accepts any base image, whose size may differ from the record. */
const hasExpectedSize = ({ sizeBytes }: StoredObject, content: Content): boolean =>
  content.kind === 'file'
    ? sizeBytes === getEncryptedSize(content.file.sizeBytes)
    : content.baseSha256 === undefined || sizeBytes === getEncryptedSize(content.image.sizeBytes);

const toContentFolder = ({ folder }: { readonly folder: string }): string => `${folder}content/`;

/** The encryption key depends on the content's ID, so an object that was renamed cannot be decrypted. */
const toObject = (folder: string, { id }: Content, { keyId, deriveKey }: ClusterKey): EncryptedObject => ({
  key: `${folder}${id}.${keyId}`,
  secret: deriveKey(`site content v1 ${id}`),
});
