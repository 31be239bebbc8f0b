import { createOutwardGate, type OutwardPass } from '../outward-gate';

/** Of a cluster that nobody holds. */
export const openPass = (signal: AbortSignal): OutwardPass => {
  const gate = createOutwardGate();
  gate.set(true);
  return gate.pass(signal);
};
