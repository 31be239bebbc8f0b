/**
 * An external worker that runs jobs of the kind "text.shout" until it receives SIGTERM or SIGINT.
 * It fails over between replicas. Each argument is enqueued as a job, and its result is printed.
 *
 *   npm install ./quorate-client-VERSION.tgz zod
 *   export QUORATE_ENDPOINTS="https://r1.example:8080 https://r2.example:8080" QUORATE_TOKEN=qrt_api_…
 *   node worker.ts hello
 *
 * Running a TypeScript file requires "type": "module" in package.json.
 * If the replicas use certificates from the cluster CA, set NODE_EXTRA_CA_CERTS=/path/to/cluster-ca.crt.
 */
import { hostname } from 'node:os';
import { createQueue, createQuorateClient, createWorker, NonRetryableError } from 'quorate-client';
import * as z from 'zod';

const { env } = process;
const client = createQuorateClient({
  endpoints: (env.QUORATE_ENDPOINTS ?? 'http://127.0.0.1:8080').split(/[\s,]+/),
  credentials: env.QUORATE_TOKEN ?? '',
});
const shouts = createQueue(client, { kind: 'text.shout', payload: z.object({ text: z.string() }), result: z.string() });

const worker = createWorker(
  shouts,
  ({ text }, { attempt, fence, log }) => {
    log(`attempt ${attempt}, fencing token ${fence}`);
    if (text.trim() === '') throw new NonRetryableError('the text is empty');
    return text.toUpperCase();
  },
  { name: hostname(), concurrency: 4 },
);
for (const name of ['SIGTERM', 'SIGINT'] as const) process.once(name, () => void worker.close());

for (const text of process.argv.slice(2)) {
  const job = await shouts.enqueue({ text });
  process.stdout.write(`${await job.waitForResult({ timeoutMs: 30_000 })}\n`);
}

await worker.closed;
process.stdout.write('stopped\n');
