/**
 * An external worker that runs jobs of the kind "text.shout" until it receives SIGTERM or SIGINT.
 * It fails over between replicas.
 *
 *   export QUORATE_ENDPOINTS="https://r1.example:8080 https://r2.example:8080" QUORATE_TOKEN=qrt_api_…
 *   npx esbuild docs/examples/worker.ts --bundle --platform=node --format=esm --log-level=error \
 *     > worker.mjs && node worker.mjs
 *   quorate job enqueue text.shout --payload '{"text":"hello"}'
 *
 * If the replicas use certificates from the cluster CA, set NODE_EXTRA_CA_CERTS=/path/to/ca.crt.
 */
import { hostname } from 'node:os';
import { toClientError } from '@quorate/client/client-error';
import { createQuorateClient } from '@quorate/client/quorate-client';
import { runWorker } from '@quorate/client/worker';
import type { AppRouter } from '@quorate/daemon/router';

const { env } = process;
const stop = new AbortController();
for (const name of ['SIGTERM', 'SIGINT'] as const) process.once(name, () => stop.abort());

await runWorker({
  client: createQuorateClient<AppRouter>({
    endpoints: (env.QUORATE_ENDPOINTS ?? 'http://127.0.0.1:8080').split(/[\s,]+/),
    credentials: env.QUORATE_TOKEN ?? '',
  }),
  name: hostname(),
  concurrency: 4,
  signal: stop.signal,
  onError: (thrown) => {
    const { code, message } = toClientError(thrown);
    process.stderr.write(`${code}: ${message}\n`);
  },
  kinds: {
    'text.shout': ({ text }, { attempt, fence, log }) => {
      log(`attempt ${attempt}, fencing token ${fence}`);
      if (typeof text !== 'string') throw Object.assign(new Error('the payload has no text'), { isFinal: true });
      return text.toUpperCase();
    },
  },
});
process.stdout.write('stopped; unfinished jobs were released\n');
