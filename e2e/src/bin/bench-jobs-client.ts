// The entry point of the client processes of `npm run bench:jobs`. BENCH_CLIENT_CONFIG holds the process's
// configuration as JSON. After an error, Node.js prints the error and exits with status 1.
import { type ClientConfig, runClientProcess } from '../bench-jobs/library/client-process';
import { type KvClientConfig, runKvClient } from '../bench-jobs/library/kv-put';

const config = JSON.parse(process.env['BENCH_CLIENT_CONFIG'] ?? '{}') as ClientConfig | KvClientConfig;
await (config.role === 'kv' ? runKvClient(config) : runClientProcess(config));
