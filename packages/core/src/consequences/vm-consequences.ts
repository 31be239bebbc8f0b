/** The consequences for one VM that several kinds of change can have. Each function takes the VM's full name. */
import type { Consequence, ConsequenceType } from '../api/consequences';

const define =
  (type: ConsequenceType, predicate: string) =>
  (name: string): Consequence => ({ type, subject: name, message: `VM ${name} ${predicate}.` });

export const vmStops = define('vm-stops', 'is running, and is stopped');
export const haEnds = define('ha-ends', 'loses high availability, and is not restarted if its host fails');
export const deletionProtectionEnds = define('deletion-protection-ends', 'loses its deletion protection');
export const vmMayBeRunning = define(
  'vm-may-be-running',
  'may be running, because its host has not reported its state',
);
export const vmMayRunOnUnknownHost = define(
  'vm-may-be-running',
  'was not found after the cluster was restored, and may be running on a host that is offline or that joined after the backup',
);
