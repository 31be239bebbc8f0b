/** Where copies of backups go beside the replicas: `workers.backup.s3`. `describe()` texts become docs/reference/config.md. */
import { z } from 'zod';

export const S3ConfigSchema = z.strictObject({
  endpoint: z
    .string()
    .min(1)
    .max(512)
    .describe('URL of the object store: https://s3.eu-central-1.amazonaws.com, or of any server that speaks the S3 protocol.'),
  bucket: z.string().describe('Bucket that is there already.'),
  region: z.string().min(1).max(64).default('us-east-1').describe('Region that requests are signed for; servers of your own mostly take any.'),
  prefix: z
    .string()
    .max(256)
    .default('')
    .describe('Put before every name, with a slash at its end. The id of the cluster follows by itself, so that several may share a bucket.'),
  access_key_id: z.string().min(1).max(256).describe('Who Quorate is there. It must read, write, list and delete below the prefix; no more.'),
  secret_access_key: z
    .string()
    .min(1)
    .max(1_024)
    .optional()
    .describe('Its secret. Prefer secret_access_key_path: this one is readable in the file.')
    .meta({ secret: true }),
  secret_access_key_path: z.string().min(1).optional().describe('File that holds the secret; read again before each use.'),
  path_style: z
    .boolean()
    .default(true)
    .describe('Whether the bucket stands in the path of the URL, as nearly every server takes it; false: in the name of the host.'),
  continuous: z
    .boolean()
    .optional()
    .describe('Whether every change is brought there too, each second: then the loss of all replicas costs seconds, not hours.'),
  ca_file: z
    .string()
    .min(1)
    .optional()
    .describe('PEM: the authorities that the TLS certificate of the object store may come from, instead of those of the system.'),
});
export type S3Config = z.output<typeof S3ConfigSchema>;

export const PingUrlSchema = z
  .string()
  .min(1)
  .max(2_048)
  .optional()
  .describe(
    'URL that is asked (GET) whenever a backup of this replica was verified, or found still current: for a service that raises an alarm when it hears nothing. The same on all replicas.',
  )
  .meta({ secret: true });
