import { type IncidentFacts, NO_INCIDENT_FACTS } from '@quorate/core/incidents/problems';
import type { NetworkFault } from '@quorate/core/nodes/network-faults';
import { createAddressBook } from '../modules/cluster/addresses/address-book';
import type { ClusterFacts } from '../modules/cluster/status/cluster-facts';

type ReportedState = {
  memberId: string;
  modeIgnored: boolean;
  caRotation: ClusterFacts['caRotation'];
  address: ClusterFacts['address'];
  upgrade: ClusterFacts['upgrade'];
  failingChannels: ClusterFacts['failingChannels'];
  missingFiles: ClusterFacts['missingFiles'];
  published: ClusterFacts['published'];
  nodes: ClusterFacts['nodes'];
  networkFaults: readonly NetworkFault[];
  incidents: ClusterFacts['incidents'];
  incidentFacts: IncidentFacts;
  virtual: ClusterFacts['virtual'];
  reviewOnHold: ClusterFacts['reviewOnHold'];
  versions: Pick<ClusterFacts, 'incompatibleEtcd' | 'etcdData'>;
};

/** Creates the mutable state that services report while the replica runs, and that appears in the cluster status. */
export const createReportedState = (memberId: string) => {
  const state: ReportedState = {
    memberId,
    modeIgnored: false,
    caRotation: null,
    upgrade: null,
    address: null,
    failingChannels: [],
    missingFiles: [],
    published: {},
    nodes: undefined,
    networkFaults: [],
    incidents: [],
    incidentFacts: NO_INCIDENT_FACTS,
    virtual: null,
    reviewOnHold: null,
    versions: { incompatibleEtcd: null, etcdData: null },
  };
  const getPublished = () => ({ ...state.published, NETWORK_LINK_FAILED: state.networkFaults });
  return {
    state,
    getPublished,
    getFacts: () => ({
      modeIgnored: state.modeIgnored,
      caRotation: state.caRotation,
      address: state.address,
      upgrade: state.upgrade,
      failingChannels: state.failingChannels,
      missingFiles: state.missingFiles,
      nodes: state.nodes,
      incidents: state.incidents,
      virtual: state.virtual,
      reviewOnHold: state.reviewOnHold,
      ...state.versions,
    }),
    accessors: {
      addressBook: createAddressBook(),
      setMemberId: (id: string) => {
        state.memberId = id;
      },
      setModeIgnored: () => {
        state.modeIgnored = true;
      },
      /** Null means that the cluster knows this replica's current address. */
      setAddress: (address: ClusterFacts['address']) => {
        state.address = address;
      },
      setCaRotation: (rotation: ClusterFacts['caRotation']) => {
        state.caRotation = rotation;
      },
      setUpgrade: (upgrade: ClusterFacts['upgrade']) => {
        state.upgrade = upgrade;
      },
      setFailingChannels: (channels: ReportedState['failingChannels']) => {
        state.failingChannels = channels;
      },
      setMissingFiles: (files: ReportedState['missingFiles']) => {
        state.missingFiles = files;
      },
      setComputeProblems: (problems: ReportedState['published']) => {
        state.published = problems;
      },
      getNetworkFaults: () => state.networkFaults,
      setNodeHealth: (nodes: ReportedState['nodes'], networkFaults: readonly NetworkFault[]) => {
        state.nodes = nodes;
        state.networkFaults = networkFaults;
      },
      setIncidents: (incidents: ReportedState['incidents']) => {
        state.incidents = incidents;
      },
      setIncidentFacts: (facts: Partial<IncidentFacts>) => {
        state.incidentFacts = { ...state.incidentFacts, ...facts };
      },
      getIncidentFacts: () => ({ ...state.incidentFacts, published: getPublished(), nodes: state.nodes ?? [] }),
      setVirtual: (virtual: ReportedState['virtual']) => {
        state.virtual = virtual;
      },
      setReviewOnHold: (review: ReportedState['reviewOnHold']) => {
        state.reviewOnHold = review;
      },
      setEtcdVersions: (versions: ReportedState['versions']) => {
        state.versions = versions;
      },
      isReplacingCa: () => state.caRotation !== null,
    },
  };
};
