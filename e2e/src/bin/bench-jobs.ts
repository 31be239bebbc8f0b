// `npm run bench:jobs` compares Quorate's job queue with BullMQ through their public client libraries.
import { inspect } from 'node:util';
import { runLibraryBenchmark } from '../bench-jobs/library/command';

runLibraryBenchmark().then(
  (status) => process.exit(status),
  (error: unknown) => {
    process.stderr.write(`${inspect(error)}\n`);
    process.exit(1);
  },
);
