import { AppError } from '@quorate/core/errors/app-error';
import { describe, expect, it } from 'vitest';
import { isMissing, isNotOffered, toStoreFailure } from './object-store-failure';

const at = { host: 's3.example.com', bucket: 'backups', region: 'us-east-1', hasCaFile: false, proxy: null };
const answer = (name: string, httpStatusCode: number, message = 'as the store says'): Error =>
  Object.assign(new Error(message), { name, $metadata: { httpStatusCode } });

describe('what an object store refuses', () => {
  it.each([
    [
      'InvalidAccessKeyId',
      403,
      'OBJECT_STORE_DENIED',
      's3.example.com denied access to bucket backups: InvalidAccessKeyId',
    ],
    [
      'SomethingOfItsOwn',
      401,
      'OBJECT_STORE_DENIED',
      's3.example.com denied access to bucket backups: SomethingOfItsOwn',
    ],
    [
      'RequestTimeTooSkewed',
      403,
      'OBJECT_STORE_DENIED',
      expect.stringContaining('the clocks of this host and the object store differ'),
    ],
    [
      'AuthorizationHeaderMalformed',
      400,
      'OBJECT_STORE_DENIED',
      expect.stringContaining('workers.backup.s3.region is us-east-1, which the object store does not accept'),
    ],
    ['NoSuchBucket', 404, 'BUCKET_MISSING', 'bucket backups was not found on s3.example.com: NoSuchBucket'],
    ['QuotaExceeded', 403, 'OBJECT_STORE_FULL', 'bucket backups on s3.example.com is full: QuotaExceeded'],
    ['XMinioStorageFull', 507, 'OBJECT_STORE_FULL', 'bucket backups on s3.example.com is full: XMinioStorageFull'],
    ['Whatever', 507, 'OBJECT_STORE_FULL', 'bucket backups on s3.example.com is full: Whatever'],
    ['SlowDown', 503, 'OBJECT_STORE_UNREACHABLE', 's3.example.com is temporarily unavailable (status 503, SlowDown)'],
    ['BadDigest', 400, 'OBJECT_STORE_REFUSED', 's3.example.com rejected the request: BadDigest, as the store says'],
  ])('%s (%i) is %s', (name, status, code, message) => {
    expect(toStoreFailure(answer(name, status), at)).toMatchObject({ code, message });
  });

  it('is told from a store that does not answer', () => {
    const refused = Object.assign(new Error('connect ECONNREFUSED 10.0.0.1:9000'), { code: 'ECONNREFUSED' });
    expect(toStoreFailure(refused, at)).toMatchObject({
      code: 'OBJECT_STORE_UNREACHABLE',
      message: 's3.example.com did not respond: ECONNREFUSED, connect ECONNREFUSED 10.0.0.1:9000',
    });
    expect(toStoreFailure(null, at)).toMatchObject({
      code: 'OBJECT_STORE_UNREACHABLE',
      message: 's3.example.com did not respond: no connection',
    });
  });

  it('stays what it is when it is ours', () => {
    const own = new AppError('SNAPSHOT_CORRUPT', { message: 'changed' });
    expect(toStoreFailure(own, at)).toBe(own);
  });
});

describe('what is not there', () => {
  it('is an object, not a bucket', () => {
    expect([
      isMissing(answer('NoSuchKey', 404)),
      isMissing(answer('NotFound', 404)),
      isMissing(answer('NoSuchBucket', 404)),
    ]).toEqual([true, true, false]);
    expect(isMissing(answer('AccessDenied', 403))).toBe(false);
  });

  it('may be a call that a small store does not know', () => {
    expect([isNotOffered(answer('NotImplemented', 501)), isNotOffered(answer('MethodNotAllowed', 405))]).toEqual([
      true,
      true,
    ]);
    expect(isNotOffered(answer('AccessDenied', 403))).toBe(false);
  });
});
