/** Reads a bucket's S3 Object Lock configuration, and sets and extends the locks of objects, for `object-store.ts`. */

import { createHash } from 'node:crypto';
import {
  type BucketLock,
  type LockMode,
  type LockSettings,
  type ObjectRetention,
  planRetention,
  UNKNOWN_BUCKET_LOCK,
} from '@quorate/core/cluster-backups/snapshots/object-lock';
import { AppError } from '@quorate/core/errors/app-error';
import { DAY_MS } from '@quorate/core/units';
import { systemClock } from '@quorate/kit/clock';
import { listAll } from './object-read';
import { hasErrorName, hasResponse } from './object-store-failure';
import type { BucketContext, LockParameters } from './object-upload';

/** How long a client uses the configuration that it has read. Continuous backup keeps one client open. */
const CONFIGURATION_TTL_MS = 600_000;
/** The errors with which a store reports that a bucket or an object has no lock. */
const NO_LOCK_ERRORS = ['ObjectLockConfigurationNotFoundError', 'NoSuchObjectLockConfiguration'];
const S3_MODES = { compliance: 'COMPLIANCE', governance: 'GOVERNANCE' } as const;

const toLockMode = (mode: string): LockMode => (mode === S3_MODES.governance ? 'governance' : 'compliance');

/** Creates the lock operations of a client, which throw the SDK's errors. Without `settings`, writes get no lock. */
export const createLockOperations = (context: BucketContext, settings: LockSettings | undefined) => {
  let cached: { readonly bucket: BucketLock; readonly atMs: number } | null = null;
  const readBucketLock = async (signal: AbortSignal): Promise<BucketLock> => {
    if (cached === null || systemClock.monotonic() - cached.atMs > CONFIGURATION_TTL_MS)
      cached = { bucket: await readConfiguration(context, signal), atMs: systemClock.monotonic() };
    return cached.bucket;
  };
  return {
    readBucketLock,
    /** Returns the parameters that lock a new object. S3 accepts them only together with a checksum of the content. */
    getParameters: async (key: string, signal: AbortSignal): Promise<LockParameters> => {
      if (settings === undefined || settings.periodMs === 0) return {};
      const retention = planRetention({ key, settings, bucket: await readBucketLock(signal) }, systemClock.now());
      if (retention === null) return {};
      return { ObjectLockMode: S3_MODES[retention.mode], ObjectLockRetainUntilDate: new Date(retention.untilMs) };
    },
    extend: (key: string, retention: ObjectRetention, signal: AbortSignal) =>
      extendLock(context, { key, ...retention }, signal),
  };
};

const readConfiguration = async (
  { sdk, client, bucket: Bucket }: BucketContext,
  abortSignal: AbortSignal,
): Promise<BucketLock> => {
  try {
    const response = await client.send(new sdk.GetObjectLockConfigurationCommand({ Bucket }), { abortSignal });
    const { ObjectLockEnabled, Rule } = response.ObjectLockConfiguration ?? {};
    const { Mode, Days = 0, Years = 0 } = Rule?.DefaultRetention ?? {};
    const periodMs = (Days + 365 * Years) * DAY_MS;
    return {
      isEnabled: ObjectLockEnabled === 'Enabled',
      defaultLock: Mode === undefined || periodMs === 0 ? null : { mode: toLockMode(Mode), periodMs },
    };
  } catch (error) {
    if (!hasResponse(error)) throw error;
    if (hasErrorName(error, ...NO_LOCK_ERRORS, 'NotImplemented')) return { isEnabled: false, defaultLock: null };
    // A configured lock is then still requested. Without one, the key and the store need not support this request.
    return UNKNOWN_BUCKET_LOCK;
  }
};

const readRetention = async (
  { sdk, client, bucket: Bucket }: BucketContext,
  Key: string,
  abortSignal: AbortSignal,
): Promise<ObjectRetention | null> => {
  try {
    const { Retention } = await client.send(new sdk.GetObjectRetentionCommand({ Bucket, Key }), { abortSignal });
    const { Mode, RetainUntilDate } = Retention ?? {};
    return Mode && RetainUntilDate ? { mode: toLockMode(Mode), untilMs: RetainUntilDate.getTime() } : null;
  } catch (error) {
    if (hasErrorName(error, ...NO_LOCK_ERRORS)) return null;
    throw error;
  }
};

const writeRetention = async (
  { sdk, client, bucket: Bucket }: BucketContext,
  { key: Key, mode, untilMs }: ObjectRetention & { readonly key: string },
  abortSignal: AbortSignal,
): Promise<void> => {
  const Retention = { Mode: S3_MODES[mode], RetainUntilDate: new Date(untilMs) };
  const command = new sdk.PutObjectRetentionCommand({ Bucket, Key, Retention });
  // The request needs a checksum. The SDK sends only a CRC, which many stores do not accept in place of an MD5 hash.
  command.middlewareStack.add(
    (next) => (args) => {
      const { headers, body } = args.request as { headers: Record<string, string>; body: string };
      headers['content-md5'] = createHash('md5').update(body).digest('base64');
      return next(args);
    },
    { step: 'build' },
  );
  await client.send(command, { abortSignal });
};

const extendLock = async (
  context: BucketContext,
  { key, untilMs, ...requested }: ObjectRetention & { readonly key: string },
  abortSignal: AbortSignal,
): Promise<number | null> => {
  try {
    const current = await readRetention(context, key, abortSignal);
    if (current !== null && current.untilMs >= untilMs) return current.untilMs;
    // A store does not change the mode of an active lock.
    const { mode } = current !== null && current.untilMs > systemClock.now() ? current : requested;
    const [write] = await Promise.allSettled([writeRetention(context, { key, mode, untilMs }, abortSignal)]);
    // Only a read shows the result. A proxy can send an empty reply, and another replica may have set a later date.
    const actualMs = (await readRetention(context, key, abortSignal))?.untilMs ?? 0;
    if (actualMs >= untilMs) return actualMs;
    if (write.status === 'rejected') throw write.reason;
    throw new AppError('OBJECT_STORE_REFUSED', { message: 'the object store did not apply the new date' });
  } catch (error) {
    // The object may have been deleted since it was listed, for which stores have no common error.
    const { objects } = await listAll(context, { Prefix: key }, abortSignal);
    if (objects.some((object) => object.key === key)) throw error;
    return null;
  }
};
