import { advice, step, type Wording } from '../steps/advice';

/** Returns the sentence that tells a user how to end the isolation of a VM. */
export const describeIsolationRemedy = (name: string): Wording =>
  advice`To end the isolation, run ${step('edit-vm', name, '--no-isolated')}.`;
