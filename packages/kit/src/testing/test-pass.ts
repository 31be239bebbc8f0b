import { createExternalGate, type ExternalPass } from '../external-gate';

/** Returns a pass from an open gate, for tests of code with external effects, as if the cluster were not suspended. */
export const createTestPass = (signal: AbortSignal): ExternalPass => {
  const gate = createExternalGate();
  gate.set(true);
  return gate.pass(signal);
};
