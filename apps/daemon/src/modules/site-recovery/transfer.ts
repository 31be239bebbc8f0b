/** Uploads and restores one file or image. A replica transfers a file, and a node transfers an image. */
import { withNodeChannel } from '@quorate/agent/client/node-channel';
import { AppError } from '@quorate/core/errors/app-error';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { imageBackupCalls, imageBackupStreams } from '@quorate/core/vm-backups/image-backup-calls';
import { type EncryptedObject, getEncrypted, putEncrypted } from '@quorate/host/encrypted-object';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { createRateLimit } from '@quorate/kit/rate-limit';
import { baseImageVolume, type ReadyImage } from '../storage/pools/ready-image';
import { chooseTrustedHost } from '../vm-backups/trusted-hosts/choose-host';
import type { Content, ContentBucket, ContentCopy } from './content';
import type { SiteDeps } from './deps';

type Transfer = { readonly bucket: ContentBucket; readonly content: Content };

/** Uploads the content. Throws `FILE_UNAVAILABLE`, `FILE_CORRUPT`, and the errors of the object store. */
export const uploadContent = async (deps: SiteDeps, { bucket, content }: Transfer, signal: ExternalPass) => {
  const object = bucket.nameCopy(content);
  if (content.kind === 'file') {
    const { sizeBytes } = content.file;
    const limit = createRateLimit((await deps.policy.rules(signal)).bytesPerSecond, deps.clock);
    const stream = { content: deps.files.read(content.file, { from: 0, to: sizeBytes }, signal), sizeBytes };
    return putEncrypted(bucket.objects, { ...object, ...stream }, { pace: (bytes) => limit(bytes, signal), signal });
  }
  let failure: unknown = new AppError('FILE_UNAVAILABLE', { message: 'no reachable host has a copy of the image' });
  for await (const { copy } of deps.pools.lookUpImageCopies(content.image, signal)) {
    if (!copy) continue;
    const { node, volume } = copy;
    const input = { volume, sha256: content.baseSha256 };
    try {
      return await withObjectAccess(deps, { bucket, object, node, direction: 'upload', signal }, (access) =>
        deps.links.call({ node, call: imageBackupCalls.upload }, { ...input, ...access }, { signal }),
      );
    } catch (error) {
      failure = error;
    }
  }
  throw failure;
};

/** Restores the content from the first intact copy. Throws `NOT_FOUND`, or the error of the last copy. */
export const restoreContent = async (deps: SiteDeps, { bucket, content }: Transfer, signal: AbortSignal) => {
  let failure: unknown = new AppError('NOT_FOUND', { message: 'the object store has no backup of it' });
  for (const copy of bucket.findCopies(content)) {
    try {
      if (content.kind === 'image') return await restoreImage(deps, { bucket, copy, image: content.image }, signal);
      const source = { by: 'quorate', content: getEncrypted(bucket.objects, copy, signal) };
      return await deps.files.put(content.file, source, signal);
    } catch (error) {
      failure = error;
    }
  }
  throw failure;
};

/** Restores an image to the directory with the most free space. Other pools copy it from there when they need it. */
const restoreImage = async (
  deps: SiteDeps,
  { bucket, copy, image }: { readonly bucket: ContentBucket; readonly copy: ContentCopy; readonly image: ReadyImage },
  signal: AbortSignal,
): Promise<void> => {
  const [target] = (await deps.pools.usable(signal))
    .filter(({ place }) => getPoolCapabilities(place).storesFiles)
    .flatMap(({ place, nodes }) =>
      nodes.flatMap(({ node, freeBytes }) => (freeBytes ? { node, freeBytes, place } : [])),
    )
    .sort((a, b) => b.freeBytes - a.freeBytes);
  if (target === undefined) throw new AppError('NODE_UNSCHEDULABLE', { message: 'no host is ready' });
  const volume = baseImageVolume(image, target.place);
  const { node } = target;
  const input = { volume, sizeBytes: copy.sizeBytes };
  await withObjectAccess(deps, { bucket, object: copy, node, direction: 'download', signal }, (access) =>
    deps.links.call({ node, call: imageBackupCalls.download }, { ...input, ...access }, { signal }),
  );
};

type ObjectAccess = Pick<Transfer, 'bucket'> & {
  readonly object: EncryptedObject;
  readonly node: string;
  readonly direction: 'upload' | 'download';
  readonly signal: AbortSignal;
};

/** Connects a node to one object through a trusted host while `use` runs. Only that host gets the bucket's key. */
const withObjectAccess = async (
  { links, nodes, policy }: SiteDeps,
  { bucket, object: { key, secret }, node, direction, signal }: ObjectAccess,
  use: (access: { readonly channel: string; readonly secret: string }) => Promise<unknown>,
): Promise<void> => {
  const server = chooseTrustedHost(await nodes(signal), { connected: links.connectedNodes(), preferred: node });
  const { bytesPerSecond } = await policy.rules(signal);
  const input = { bucket: { ...(await bucket.settings.readSettings()), bytesPerSecond }, key, direction };
  await withNodeChannel(links, { client: node, server, stream: imageBackupStreams.object, input, signal }, ({ id }) =>
    use({ channel: id, secret: Buffer.from(secret).toString('hex') }),
  );
};
