/**
 * Creates exactly one join token, using any available replica, and prints the invitation.
 *
 *   export QUORATE_ENDPOINTS="https://r1.example:8080 https://r2.example:8080" QUORATE_TOKEN=qrt_api_…
 *   npx esbuild docs/examples/join-token.ts --bundle --platform=node --format=esm --log-level=error \
 *     | node --input-type=module -
 *
 * If the replicas use certificates from the cluster CA, set NODE_EXTRA_CA_CERTS=/path/to/ca.crt.
 */
import { toClientError } from '@quorate/client/client-error';
import { createQuorateClient } from '@quorate/client/quorate-client';
import type { AppRouter } from '@quorate/daemon/router';

const { env } = process;
const { api, serving } = createQuorateClient<AppRouter>({
  endpoints: (env.QUORATE_ENDPOINTS ?? 'http://127.0.0.1:8080').split(/[\s,]+/),
  credentials: env.QUORATE_TOKEN ?? '',
});
serving.subscribe(() => {
  const { left, url } = serving.state();
  if (left) process.stderr.write(`failed over from ${left.url} to ${url}\n`);
});

try {
  // A later run with the same idempotency key returns the same token instead of creating another one.
  const callOptions = { context: { idempotencyKey: env.RUN_ID ?? crypto.randomUUID() } };
  const { invitation } = await api.joinTokens.create.mutate(
    { kind: 'cluster', name: 'example', ttl: '1h', maxUses: 1 },
    callOptions,
  );
  process.stdout.write(`${invitation}\n`);
} catch (thrown) {
  const { code, message, hint } = toClientError(thrown);
  process.stderr.write(`${code}: ${message}\n${hint}\n`);
  process.exitCode = 1;
}
