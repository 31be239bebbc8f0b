import { AppError } from '@quorate/core/errors/app-error';
import { isTemporaryStatus, type OutgoingRequest, sendOutgoing } from './outgoing-request';

const MAX_REDIRECTS = 5;

/**
 * Downloads a small text file, such as a checksum file or a directory listing, and follows up to five redirects. A
 * redirect from HTTPS to HTTP is rejected, because callers trust the content.
 *
 * @param request - Its URL appears in error messages, so it must not contain secrets.
 * @throws The errors of `sendOutgoing`, and AppError `HOST_REFUSED` unless the response has status 200 and is shorter
 *   than `maxBytes`.
 */
export const downloadText = async (request: Omit<OutgoingRequest, 'body' | 'headers' | 'method'>): Promise<string> => {
  const reject = (problem: string, isFinal = true): never => {
    throw new AppError('HOST_REFUSED', { message: `${request.url} ${problem}`, data: { isFinal } });
  };
  const headers = { 'user-agent': 'quorate' };
  let url = new URL(request.url);
  for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects += 1) {
    const response = await sendOutgoing({ ...request, url: url.href, method: 'GET', headers, body: null });
    const { status, body, location } = response;
    if (status === 200)
      return Buffer.byteLength(body) < request.maxBytes ? body : reject(`exceeds ${request.maxBytes} bytes`);
    if (location === undefined || !URL.canParse(location, url.href))
      return reject(`responded with status ${status}`, !isTemporaryStatus(status));
    const next = new URL(location, url);
    if (next.protocol !== 'https:' && next.protocol !== url.protocol) reject('redirects to an insecure URL');
    url = next;
  }
  return reject(`redirects more than ${MAX_REDIRECTS} times`);
};
