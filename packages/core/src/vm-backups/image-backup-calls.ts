/**
 * The calls that copy a base image between a node and the object store. A trusted host connects the node to one object,
 * so the node never gets the bucket's key. The inputs contain secrets.
 */
import * as z from 'zod';
import { ChannelIdSchema } from '../nodes/channel-calls';
import { nodeCall, nodeStream } from '../nodes/link';
import { Sha256Schema } from '../text/checksums';
import { VolumeSchema } from '../vms/vm';
import { S3DestinationSchema } from './repository-calls';

const TransferSchema = z.object({
  volume: VolumeSchema,
  /** A channel for the stream `imageBackupStreams.object`. */
  channel: ChannelIdSchema,
  /** The encryption key of this object alone, in hexadecimal. */
  secret: z.string().regex(/^[0-9a-f]{64}$/),
});

export const imageBackupStreams = {
  /**
   * Transfers the encrypted content of one object. For an upload, the client sends the size as 8 bytes in big-endian
   * order and then the content, and the server responds with one JSON line that has an `error` field.
   */
  object: nodeStream(
    'image.backup-object',
    z.object({
      bucket: S3DestinationSchema.omit({ kind: true, prefix: true }),
      /** The object's name in the bucket. */
      key: z.string().min(1),
      direction: z.enum(['upload', 'download']),
    }),
  ),
};

export const imageBackupCalls = {
  /** Encrypts and uploads a base image. Throws `FILE_CORRUPT` if `sha256` is given and does not match. */
  upload: nodeCall('image.upload-backup', TransferSchema.extend({ sha256: Sha256Schema.optional() }), z.object({})),
  /**
   * Downloads and validates a base image, unless the volume exists. `sizeBytes` is the free space to reserve.
   * Throws `SNAPSHOT_CORRUPT`, `IMAGE_INVALID` or `POOL_FULL`.
   */
  download: nodeCall('image.download-backup', TransferSchema.extend({ sizeBytes: z.number() }), z.object({})),
};
