/** The health check for a replica whose Node.js version is no longer supported. */
import type { HealthCheck } from './health-check';
import { buildHealthCheck } from './message-catalog';

/**
 * The end-of-life date (UTC) of each major version of Node.js.
 * Source: the Node.js release schedule, https://github.com/nodejs/Release/blob/main/schedule.json.
 */
const END_OF_LIFE: Readonly<Record<number, string>> = {
  20: '2026-04-30',
  21: '2024-06-01',
  22: '2027-04-30',
  23: '2025-06-01',
  24: '2028-04-30',
  25: '2026-06-01',
  26: '2029-04-30',
  27: '2030-04-30',
};

const DAY_MS = 86_400_000;

type RuntimeView = {
  readonly nowMs: number;
  readonly nodeVersion?: string | undefined;
};

/**
 * Checks whether the Node.js of a replica is past its end of life.
 *
 * @param view - `nodeVersion` has the form "24.24.0". If it is undefined, the check is skipped.
 * @param name - The name of the replica.
 * @returns `RUNTIME_END_OF_LIFE` from the day after the end-of-life date. The list is empty for a version that is not
 *   in the table.
 */
export const evaluateRuntime = ({ nodeVersion, nowMs }: RuntimeView, name: string): HealthCheck[] => {
  if (nodeVersion === undefined) return [];
  const endOfLife = END_OF_LIFE[Number.parseInt(nodeVersion, 10)];
  if (endOfLife === undefined || nowMs < Date.parse(endOfLife) + DAY_MS) return [];
  return [buildHealthCheck('RUNTIME_END_OF_LIFE', { name, version: nodeVersion, endOfLife })];
};
