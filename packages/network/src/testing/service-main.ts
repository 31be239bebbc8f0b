/** Runs the network service of a test host. Arguments: the host's directory, and optionally `unencrypted`. */
import { join } from 'node:path';
import { createLogger } from '@quorate/kit/logger';
import { runNetworkService } from '../service';

const [dir = '', mode] = process.argv.slice(2);
void runNetworkService({
  stateDir: join(dir, 'state'),
  runDir: join(dir, 'run'),
  searchPath: process.env['PATH'] ?? '',
  logger: createLogger({ level: 'info' }),
  signal: new AbortController().signal,
  isUnencrypted: mode === 'unencrypted',
});
