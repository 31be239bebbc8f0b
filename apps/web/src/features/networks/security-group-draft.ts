/** The values of the security group form, and their conversion from and to the API's format. */

import type { SecurityGroup } from '@quorate/core/api/security-groups';
import type { RulePeer, SecurityRule } from '@quorate/core/networks/security-rules';
import { toList, toOptional } from '../../components/form/form-rules';
import { toLabels, toMetadataDraft } from '../../components/form/label-draft';
import { getVmMode, toSelector } from '../../components/form/vm-choice-draft';

/** `peer` is the CIDR block, selector or load balancer name, for the peer types that have a value. */
type RuleDraft = {
  readonly protocol: SecurityRule['protocol'];
  readonly ports: string;
  readonly peerType: RulePeer['type'];
  readonly peer: string;
  readonly description: string;
};
export type GroupDraft = ReturnType<typeof toGroupDraft>;

export const NEW_RULE: RuleDraft = { protocol: 'tcp', ports: '', peerType: 'network', peer: '', description: '' };

/** Without this inbound rule, a new group would block `quorate ssh` to its VMs. */
const NEW_SPEC: SecurityGroup['spec'] = {
  selector: '',
  inbound: [{ protocol: 'tcp', ports: ['22'], peer: { type: 'proxy' }, description: 'quorate ssh' }],
  outbound: null,
};

/** Returns whether rules for the protocol can have ports. */
export const hasPorts = (protocol: SecurityRule['protocol']): boolean => protocol === 'tcp' || protocol === 'udp';

/**
 * Returns the form values of a group, or of a new group for null. The values have the same paths as the request, so
 * that each validation error appears under its field.
 */
export const toGroupDraft = (group: SecurityGroup | null) => {
  const { selector, inbound, outbound } = group?.spec ?? NEW_SPEC;
  const vmMode = getVmMode('security-group', group);
  return {
    ...toMetadataDraft(group?.metadata),
    vmMode,
    isRestricted: { inbound: inbound !== null, outbound: outbound !== null },
    spec: {
      selector: vmMode === 'selector' ? selector : '',
      inbound: (inbound ?? []).map(toRuleDraft),
      outbound: (outbound ?? []).map(toRuleDraft),
    },
  };
};

/** Converts the form values to the input of `securityGroups.create`. Hidden fields are ignored. */
export const toGroupInput = ({ name, labels, description, vmMode, isRestricted, spec }: GroupDraft) => ({
  metadata: { name, labels: toLabels(labels), description },
  spec: {
    selector: toSelector('security-group', { name, vmMode, spec }),
    inbound: isRestricted.inbound ? spec.inbound.map(toRule) : null,
    outbound: isRestricted.outbound ? spec.outbound.map(toRule) : null,
  },
});

const getPeerValue = (peer: RulePeer): string => {
  if (peer.type === 'cidr') return peer.cidr;
  if (peer.type === 'selector') return peer.selector;
  return peer.type === 'load-balancer' ? peer.name : '';
};

const toPeer = (type: RulePeer['type'], value: string): RulePeer => {
  if (type === 'cidr') return { type, cidr: value };
  if (type === 'selector') return { type, selector: value };
  return type === 'load-balancer' ? { type, name: value } : { type };
};

const toRuleDraft = ({ protocol, ports, peer, description = '' }: SecurityRule): RuleDraft => ({
  protocol,
  ports: ports.join(', '),
  peerType: peer.type,
  peer: getPeerValue(peer),
  description,
});

const toRule = ({ protocol, ports, peerType, peer, description }: RuleDraft): SecurityRule => ({
  protocol,
  ports: hasPorts(protocol) ? toList(ports) : [],
  peer: toPeer(peerType, peer.trim()),
  description: toOptional(description),
});
