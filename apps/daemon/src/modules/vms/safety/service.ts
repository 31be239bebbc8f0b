/** Serves the safety report, which the Overview page and `quorate status` show. See DESIGN.md. */
import type { SafetyInput, SafetyReport } from '@quorate/core/api/safety';
import type { VmCoverage } from '@quorate/core/api/vm-backup-policies';
import { assessSafety, type FailoverFacts, type SafetyFacts } from '@quorate/core/safety/assess-safety';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { ProjectFilter } from '../../../platform/rpc/project-scope';

type SafetyDeps = {
  readonly predictFailovers: (exactNode: string | undefined, signal: AbortSignal) => Promise<FailoverFacts>;
  readonly readCoverage: (signal: AbortSignal) => Promise<readonly VmCoverage[]>;
};

type SafetyRequest = SafetyInput & Pick<SafetyFacts, 'status'> & { readonly projects: ProjectFilter };

/** From this number of VMs, members reuse the facts for `REUSE_MS`. */
const MIN_VMS_FOR_REUSE = 100;
const REUSE_MS = 5_000;
const SHARED_READ_TIMEOUT_MS = 30_000;

export const createSafetyService = ({ predictFailovers, readCoverage }: SafetyDeps) => {
  const readFacts = async (host: string | undefined, signal: AbortSignal) => {
    const [failovers, coverage] = await Promise.all([predictFailovers(host, signal), readCoverage(signal)]);
    return { ...failovers, coverage };
  };
  let shared: ReturnType<typeof readFacts> | null = null;
  const forget = (): void => {
    shared = null;
  };
  /** The work grows with the whole cluster, but counts as one request in a member's budget. Members thus share it. */
  const readSharedFacts = (signal: AbortSignal) => {
    if (shared === null) {
      shared = readFacts(undefined, withTimeout(undefined, SHARED_READ_TIMEOUT_MS));
      void shared.then(({ vms }) => {
        if (vms.length < MIN_VMS_FOR_REUSE) forget();
        else setTimeout(forget, REUSE_MS).unref();
      }, forget);
    }
    return raceAbort(shared, signal);
  };
  return {
    /** An unknown `host` gives an empty list of hosts. Throws the errors of etcd. */
    get: async ({ host, status, projects }: SafetyRequest, signal: AbortSignal): Promise<SafetyReport> => {
      const { includes: includesProject, isRestricted } = projects;
      const facts = await (isRestricted ? readSharedFacts(signal) : readFacts(host, signal));
      return assessSafety({ ...facts, status }, { host, includesProject, isRestricted });
    },
  };
};
export type SafetyService = ReturnType<typeof createSafetyService>;
