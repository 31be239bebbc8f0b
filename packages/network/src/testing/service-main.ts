/** Runs the network service of a test host. Arguments: the host's directory, and optionally `unencrypted`. */
import { join } from 'node:path';
import { createLogger } from '@quorate/kit/logger';
import { runNetworkService } from '../service';

/** A bundle can define this constant. */
declare const TEST_CHECK_INTERVAL_MS: number | undefined;

const [dir = '', mode] = process.argv.slice(2);
void runNetworkService({
  stateDir: join(dir, 'state'),
  runDir: join(dir, 'run'),
  searchPath: process.env['PATH'] ?? '',
  logger: createLogger({ level: 'info' }),
  signal: new AbortController().signal,
  checkIntervalMs: typeof TEST_CHECK_INTERVAL_MS === 'number' ? TEST_CHECK_INTERVAL_MS : undefined,
  isUnencrypted: mode === 'unencrypted',
});
