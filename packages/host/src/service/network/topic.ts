/** The network operations of the host service. See DESIGN.md. */
import { toAppError } from '@quorate/core/errors/app-error';
import type { HostNetworkReport, networkCalls } from '@quorate/core/hosts/network/report';
import { systemClock as clock } from '@quorate/kit/clock';
import type { HostContext, HostHandlers } from '../context';
import { createNetworkFiles } from './files';
import { runProbe } from './probes';
import { createNetworkSystem } from './system';
import { startTrials } from './trials';

export const startNetwork = ({ logger, signal }: HostContext) => {
  const files = createNetworkFiles('/etc/systemd/network');
  const trials = startTrials({ files, system: createNetworkSystem({ clock, logger }), clock, logger, signal });
  // The other topics of the host's report must not depend on iproute2 or on these files.
  const observe = () => trials.observe().catch(toUnknownReport);
  const handlers: HostHandlers<keyof typeof networkCalls> = {
    observeNetwork: observe,
    applyNetwork: trials.apply,
    verifyNetwork: ({ id }) => trials.verify(id),
    probeNetwork: async ({ probes }) => ({
      failures: await Promise.all(
        probes.map((probe) => runProbe(probe, signal).catch(() => `could not test ${probe.address}`)),
      ),
    }),
    confirmNetwork: ({ id }) => trials.confirm(id),
    commitNetwork: ({ id }) => trials.commit(id),
    revertNetwork: ({ id }) => trials.revert(id),
  };
  return { handlers, observe };
};

const toUnknownReport = (error: unknown): HostNetworkReport => {
  const { message } = error instanceof Error ? error : toAppError(error);
  const network = `the network configuration cannot be read: ${message}`.slice(0, 256);
  return {
    links: [],
    config: { interfaces: [] },
    revision: '',
    trial: null,
    readOnly: { network, dns: null, ntp: null },
  };
};
