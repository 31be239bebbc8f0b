/** Passes the changes of the agent's copies on to the network service. A slow network does not delay the others. */
import { shareNextRun } from '@quorate/kit/mutex';
import type { CallInput, CallName, CallOutput, NetworkStatus } from '../protocol';
import type { StateCopies } from './copies';
import type { StateCopy } from './copy';
import { sendPages, toPages } from './snapshot';

type Call = <Name extends CallName>(name: Name, input: CallInput<Name>) => Promise<CallOutput<Name>>;
/** `isEnforced` is true if the service enforces the state that the copy had when it was sent. */
type Result = NetworkStatus & { readonly isEnforced: boolean };

/**
 * Returns a function that sends the changes of one network, and resolves when the service has applied them and the
 * network's ports. It rejects if the service does not respond.
 */
export const createFeed = (copies: Pick<StateCopies, 'all'>, call: Call) => {
  const apply = async (network: string): Promise<Result> => ({
    ...(await call('apply', { network })),
    isEnforced: false,
  });
  const createSender = (network: string, copy: StateCopy) => {
    const takeChanges = copy.track();
    /** If this is unknown, the service probably has the current state, and responds if it does not. */
    let sentDigest: string | undefined;
    const send = async (isWhole: boolean): Promise<Result> => {
      const version = copy.getVersion();
      const changes = takeChanges();
      const known = sentDigest;
      sentDigest = undefined;
      if (version === null) return apply(network);
      const difference = isWhole
        ? { base: null, pages: toPages(copy.entries) }
        : { base: known ?? version.digest, pages: toPages(known === undefined ? [] : changes) };
      const transfer = { network, sender: 'agent', version, ...difference };
      const { status } = await sendPages(transfer, (update) => call('update', update));
      if (status === null && !isWhole) return send(true);
      if (status === null) throw new Error('the network service restarted while it was receiving a network');
      sentDigest = version.digest;
      return { ...status, isEnforced: status.digest === version.digest };
    };
    return shareNextRun(() => send(false));
  };
  const senders = new WeakMap<StateCopy, () => Promise<Result>>();
  return (network: string): Promise<Result> => {
    const copy = copies.all.get(network);
    if (copy === undefined) return apply(network);
    const send = senders.get(copy) ?? createSender(network, copy);
    senders.set(copy, send);
    return send();
  };
};
