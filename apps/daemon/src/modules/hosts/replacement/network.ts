/** Applies the network configuration of the old host to the new one, as an ordinary change that reverts on failure. */
import { DEFAULT_TRIAL_SECONDS } from '@quorate/core/api/host-networks';
import type { FinishHostReplacementInput } from '@quorate/core/api/host-replacements';
import { AppError } from '@quorate/core/errors/app-error';
import { mapTakeover, type OldNetwork, planTakeover } from '@quorate/core/hosts/network/takeover';
import { getOperationId } from '../../../platform/operations/start';
import type { MutationContext } from '../../../platform/store/txn';
import type { ReplacementDeps } from './deps';

/**
 * Starts the network change, and returns the ID of its task. Returns null if there is nothing to change.
 *
 * @throws AppError `CONFIRMATION_REQUIRED`, `INVALID_INPUT`, and the errors of a network change.
 */
export const takeOverNetwork = async (
  { calls, networks }: ReplacementDeps,
  { name, nics, keepNetwork, network }: FinishHostReplacementInput & { readonly network: OldNetwork | undefined },
  mutation: MutationContext,
): Promise<string | null> => {
  if (nics !== undefined && keepNetwork)
    throw new AppError('INVALID_INPUT', {
      message: 'either map the NICs or keep the network of the new host, but not both',
    });
  if (network === undefined || keepNetwork) return null;
  if (nics === undefined)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `the network configuration of the old host ${name} requires confirmation of how its NICs map to the new ones`,
      hint: 'Send the request again with "nics", or with "keepNetwork" to leave the network of the new host unchanged.',
    });
  const retried = await networks.find(getOperationId('host.network', mutation), mutation.signal);
  if (retried !== null) return retried.id;
  const { links, revision } = await calls(name).call('observeNetwork', {}, mutation.signal);
  const change = { name, config: mapTakeover(planTakeover(network, links), nics), baseRevision: revision };
  if ((await networks.plan(change, mutation.signal)).changes.length === 0) return null;
  return (await networks.change({ ...change, timeoutSeconds: DEFAULT_TRIAL_SECONDS }, mutation)).id;
};
