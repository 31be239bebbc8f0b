import { lookup } from 'node:dns/promises';
import type { NodeLinks } from '@quorate/agent/client/links';
import { nodeAddressCall } from '@quorate/core/hosts/network/report';
import { canonicalAddress, withoutBrackets } from '@quorate/core/text/address';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { ClusterHost } from './cluster-hosts';

const LOOKUP_TIMEOUT_MS = 5_000;

/** Returns the address at which the cluster reaches a host, or null if it is unknown. `url` is that of its replica. */
export const findAddress = async (
  { links }: { readonly links: Pick<NodeLinks, 'call'> },
  { host, url }: { readonly host: ClusterHost; readonly url: URL | null },
  callerSignal: AbortSignal,
): Promise<string | null> => {
  const signal = withTimeout(callerSignal, LOOKUP_TIMEOUT_MS);
  try {
    const text =
      url?.hostname ?? (await links.call({ node: host.name, call: nodeAddressCall }, {}, { signal })).address;
    if (text === null) return null;
    return canonicalAddress(text) ?? (await raceAbort(lookup(withoutBrackets(text)), signal)).address;
  } catch {
    callerSignal.throwIfAborted();
    return null;
  }
};
