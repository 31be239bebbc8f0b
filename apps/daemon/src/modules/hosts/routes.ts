import { hostDevicesRouter } from './devices/router';
import { hostDisksRouter } from './disks/router';
import { hostsRouter } from './inventory/router';
import { hostNetworksRouter } from './network/router';
import { hostOperationsRouter } from './operations/router';
import { hostReplacementsRouter } from './replacement/router';
import { clusterShutdownRouter } from './shutdown/router';
import { storageRouter } from './storage/router';

/** The hosts module's tRPC routers, keyed by their name in the API. */
export const hostsRoutes = {
  hostDevices: hostDevicesRouter,
  hostDisks: hostDisksRouter,
  hostNetworks: hostNetworksRouter,
  hostReplacements: hostReplacementsRouter,
  hosts: hostsRouter,
  hostOperations: hostOperationsRouter,
  clusterShutdown: clusterShutdownRouter,
  storage: storageRouter,
};
