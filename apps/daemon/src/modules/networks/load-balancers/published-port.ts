/** Checks that the nodes can listen on a port before a load balancer publishes it. */
import type { NodeLinks } from '@quorate/agent/client/links';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { isPortInRanges } from '@quorate/core/networks/load-balancer';
import { networkCalls } from '@quorate/core/networks/network-calls';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { isCorroborated, preferTrusted } from '@quorate/core/nodes/node-trust';
import { parseAddress } from '@quorate/core/text/address';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import { formatNames } from '../../storage/pools/deps';
import { portInUseError } from './conflicts';
import { canServe } from './owner';

type PortDeps = Pick<ServiceContext, 'clock' | 'config'> & {
  readonly links: Pick<NodeLinks, 'call' | 'statusTimeoutMs'>;
  readonly nodes: readonly NodeInfo[];
};

/** How long a node may need to close the port of a load balancer that was just deleted. */
const RECHECK_DELAY_MS = 1_500;

const isQuoratePort = (port: number, { listeners, node }: Config): boolean =>
  [listeners.public, listeners.replica].some(({ address }) => parseAddress(address)?.port === port) ||
  isPortInRanges(port, node.transfer_ports);

/**
 * A node that does not respond is skipped, and so is an objection that is not corroborated. Such a node reports its
 * conflict later, in the load balancer's status.
 *
 * @throws AppError `IN_USE`, or `INVALID_INPUT` if `node.forward_ports` excludes the port.
 */
export const requirePublishablePort = async (deps: PortDeps, port: number, signal: AbortSignal): Promise<void> => {
  const { clock, config, links, nodes } = deps;
  if (isQuoratePort(port, config)) throw portInUseError(port, 'Quorate');
  const objectors = nodes.filter(
    ({ forwardPorts }) => forwardPorts !== undefined && !isPortInRanges(port, forwardPorts),
  );
  const [restricted] = preferTrusted(objectors);
  if (restricted !== undefined && isCorroborated(objectors, nodes))
    throw new AppError('INVALID_INPUT', {
      message: `host ${restricted.name} does not allow publishing port ${port} (allowed ports: ${restricted.forwardPorts || 'none'})`,
      hint: 'Choose an allowed port, or add the port to node.forward_ports on every host.',
    });
  const isTaken = async (node: string): Promise<boolean> => {
    const options = { signal: withTimeout(signal, links.statusTimeoutMs(node)) };
    const call = links.call({ node, call: networkCalls.findFreePort }, { ports: [port] }, options);
    return (await call.catch(() => ({ port }))).port === null;
  };
  const results = await Promise.all(
    nodes.filter(canServe).map(async ({ name }) => {
      if (!(await isTaken(name))) return [];
      await clock.sleep(RECHECK_DELAY_MS, signal);
      return (await isTaken(name)) ? [name] : [];
    }),
  );
  const takenOn = results.flat();
  const reporters = nodes.filter(({ name }) => takenOn.includes(name));
  if (isCorroborated(reporters, nodes)) throw portInUseError(port, `another process on ${formatNames(takenOn)}`);
};
