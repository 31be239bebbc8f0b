/**
 * A script that starts etcd and prints its PID, so that tests can kill etcd's parent process. The only argument is
 * `{ flags, path }` as JSON.
 */

import { silentLogger } from '@quorate/kit/logger';
import * as z from 'zod';
import type { EtcdFlags } from '../api';
import { startEtcdProcess } from '../process';

const { flags, path } = z
  .object({ flags: z.custom<EtcdFlags>(), path: z.string() })
  .parse(JSON.parse(process.argv[2] ?? ''));
const etcd = await startEtcdProcess({ flags, path, logger: silentLogger, signal: new AbortController().signal });
process.stdout.write(`${etcd.pid}\n`);
await etcd.exited;
