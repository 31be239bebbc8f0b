/**
 * Verifies AWS Signature Version 4 for the test object store, by recomputing the signature from the received request.
 */
import { createHash, createHmac } from 'node:crypto';
import type { IncomingMessage } from 'node:http';

const AUTHORIZATION_PATTERN =
  /^AWS4-HMAC-SHA256 Credential=([^/]+)\/(\d{8})\/([^/]+)\/s3\/aws4_request, SignedHeaders=([^,]+), Signature=([0-9a-f]{64})$/;

const sign = (key: Buffer | string, text: string): Buffer => createHmac('sha256', key).update(text).digest();

/** Returns true if the request was signed with this secret key. The access key ID is left for the store to check. */
export const isSignedWith = (request: IncomingMessage, secret: string): boolean => {
  const [, , day = '', region = '', signedHeaders = '', signature] =
    AUTHORIZATION_PATTERN.exec(request.headers.authorization ?? '') ?? [];
  if (signature === undefined) return false;
  const [path = '', query = ''] = (request.url ?? '').split('?');
  const canonical = [
    request.method,
    path,
    query
      .split('&')
      .filter((part) => part !== '')
      .map((part) => (part.includes('=') ? part : `${part}=`))
      .toSorted()
      .join('&'),
    ...signedHeaders.split(';').map((name) => `${name}:${String(request.headers[name] ?? '').trim()}`),
    '',
    signedHeaders,
    request.headers['x-amz-content-sha256'],
  ].join('\n');
  const scope = `${day}/${region}/s3/aws4_request`;
  const stringToSign = [
    'AWS4-HMAC-SHA256',
    request.headers['x-amz-date'],
    scope,
    createHash('sha256').update(canonical).digest('hex'),
  ].join('\n');
  const key = ['s3', 'aws4_request'].reduce(sign, sign(sign(`AWS4${secret}`, day), region));
  return sign(key, stringToSign).toString('hex') === signature;
};
