/** Signature Version 4 of a request, computed anew from what came: the other half of what the client of an object store does. */
import { createHash, createHmac } from 'node:crypto';
import type { IncomingMessage } from 'node:http';

const FORM =
  /^AWS4-HMAC-SHA256 Credential=([^/]+)\/(\d{8})\/([^/]+)\/s3\/aws4_request, SignedHeaders=([^,]+), Signature=([0-9a-f]{64})$/;

const sign = (key: Buffer | string, text: string): Buffer => createHmac('sha256', key).update(text).digest();

/** True when whoever sent it knows the secret. A key that is not known is for the store itself to refuse. */
export const isSignedWith = (request: IncomingMessage, secret: string): boolean => {
  const [, , day = '', region = '', signedHeaders = '', given] = FORM.exec(request.headers.authorization ?? '') ?? [];
  if (given === undefined) return false;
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
  const text = [
    'AWS4-HMAC-SHA256',
    request.headers['x-amz-date'],
    scope,
    createHash('sha256').update(canonical).digest('hex'),
  ].join('\n');
  const key = ['s3', 'aws4_request'].reduce(sign, sign(sign(`AWS4${secret}`, day), region));
  return sign(key, text).toString('hex') === given;
};
