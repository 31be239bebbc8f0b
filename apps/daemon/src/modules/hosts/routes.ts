import { hostBmcsRouter } from './bmc/router';
import { devicesRouter } from './devices/resource-router';
import { hostDevicesRouter } from './devices/router';
import { hostsRouter } from './inventory/router';
import { hostNetworksRouter } from './network/router';
import { nodesRouter } from './nodes/router';
import { hostOperationsRouter } from './operations/router';
import { hostReplacementsRouter } from './replacement/router';
import { clusterShutdownRouter } from './shutdown/router';

/** The tRPC routers of the hosts module, by the name under which the API serves them. */
export const hostsRoutes = {
  hosts: hostsRouter,
  nodes: nodesRouter,
  devices: devicesRouter,
  hostBmcs: hostBmcsRouter,
  hostDevices: hostDevicesRouter,
  hostNetworks: hostNetworksRouter,
  hostReplacements: hostReplacementsRouter,
  hostOperations: hostOperationsRouter,
  clusterShutdown: clusterShutdownRouter,
};
