// The routes for named PCI and USB devices. See DESIGN.md.

import { type Device, deviceKind } from '@quorate/core/api/devices';
import { t } from '../../../platform/rpc/init';
import { FILTERED } from '../../resources/admission/route-rules';
import { readVisibleVms } from '../../resources/admission/shared-resources';
import { createDeleteCheckRoute, createResourceRoutes, type Viewer } from '../../resources/api/routes';
import type { DeleteCheck, ResourceService } from '../../resources/api/service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    /** The hosts module provides this service, because it asks the hosts about their hardware. */
    readonly devices: ResourceService<typeof deviceKind> & DeleteCheck;
  }
}

/** A caller with only project roles sees the devices of those projects, without host details or other projects. */
const prepareRedact = async (viewer: Viewer, signal: AbortSignal) => {
  const isVmVisible = await readVisibleVms(viewer, signal);
  return (device: Device): Device | undefined => {
    if (!viewer.projects.isRestricted) return device;
    const { metadata, spec, status } = device;
    const projects = spec.projects.filter((project) => viewer.projects.includes(project));
    if (projects.length === 0) return undefined;
    return {
      ...device,
      metadata: { ...metadata, createdBy: null },
      spec: { type: spec.type, projects, mappings: spec.mappings.map(({ node, id }) => ({ node, id })) },
      status: { ...status, vms: status.vms.filter(({ name }) => isVmVisible(name)) },
    };
  };
};

/** Only administrators may change devices, because a device gives a guest direct access to a host's hardware. */
export const devicesRouter = t.router({
  ...createResourceRoutes(deviceKind, { tag: 'devices', role: 'admin', rules: { list: FILTERED }, prepareRedact }),
  checkDelete: createDeleteCheckRoute(deviceKind, { tag: 'devices' }, ({ devices }) => devices),
});
