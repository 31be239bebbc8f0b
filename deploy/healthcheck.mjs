// Checks whether the replica in this container is ready. The request goes to loopback, so the certificate is not
// verified.
import { get as getPlain } from 'node:http';
import { get as getTls } from 'node:https';

const port = Number(process.env.QUORATE_LISTENERS__PUBLIC__ADDRESS?.split(':').at(-1) ?? 8080);
const isPlain = process.env.QUORATE_LISTENERS__PUBLIC__TLS === 'off';
const timeoutMs = 4_000;

// Without the global agent, the request never uses a proxy, even if NODE_USE_ENV_PROXY is set.
const options = {
  host: '127.0.0.1',
  port,
  agent: false,
  path: '/readyz',
  timeout: timeoutMs,
  rejectUnauthorized: false,
};
const request = (isPlain ? getPlain : getTls)(options, (response) => process.exit(response.statusCode === 200 ? 0 : 1));
request.on('timeout', () => process.exit(1));
request.on('error', () => process.exit(1));
