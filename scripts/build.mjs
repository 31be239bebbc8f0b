// `npm run build`: builds every workspace that is out of date, with telemetry disabled.
import { printProblem, setup } from './lib/setup.mjs';

try {
  await setup({ etcd: false });
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}
