// `npm run dev`: runs one replica and the dashboard in watch mode until Ctrl-C.
import { parseArgs } from 'node:util';
import { runWatchMode } from '../lab/watch-mode';

try {
  const { values } = parseArgs({ options: { port: { type: 'string', default: '3000' } } });
  await runWatchMode({ port: values.port });
  process.exit(0);
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exit(1);
}
