import type { IncomingMessage } from 'node:http';
import { expect, it } from 'vitest';
import { suspendRequestTimeout } from './request-timeout';

it('suspends the request timeout until the last upload has ended', () => {
  const server = { requestTimeout: 20_000 };
  const request = { socket: { server } } as unknown as IncomingMessage;
  const endFirst = suspendRequestTimeout(request);
  const endSecond = suspendRequestTimeout(request);
  endFirst();
  expect(server.requestTimeout).toBe(0);
  endSecond();
  expect(server.requestTimeout).toBe(20_000);
});
