// `npm start` starts a local demo cluster (the lab) and runs it until the user presses Ctrl-C.

import { LabError } from '../lab/lab-error';
import { LAB_HELP, parseLabOptions } from '../lab/lab-options';
import { runLab } from '../lab/run-lab';

/** The exit status for an invalid command line, from sysexits(3). */
const EXIT_USAGE = 64;

const main = async (): Promise<number> => {
  const options = parseLabOptions(process.argv.slice(2));
  if (!options.help) return runLab(options);
  process.stdout.write(LAB_HELP);
  return 0;
};

main().then(
  (status) => process.exit(status),
  (error: unknown) => {
    if (error instanceof LabError) process.stderr.write(`${error.message}\n`);
    else process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
    process.exit(error instanceof LabError ? EXIT_USAGE : 1);
  },
);
