import { createNodesStore } from '../../compute/definitions/node';
import { describeMetadata, fieldError, type KindHandler } from '../kind-handler';

/**
 * The manifest handler for nodes, which manages only their labels and descriptions. Cordoning and draining are left
 * out, so that an apply never interrupts the maintenance of a node.
 */
export const nodeHandler: KindHandler<'Node'> = {
  readProcedure: 'nodes.get',
  labelProcedure: 'resources.nodes.update',
  list: async ({ etcd, resources, signal }) =>
    (await createNodesStore(etcd, resources).read(signal)).all().map((node) => ({
      ...describeMetadata(node),
      spec: {},
      isImplicit: Object.keys(node.metadata.labels).length === 0 && node.metadata.description === '',
    })),
  create: ({ name }) => {
    throw fieldError(
      ['metadata', 'name'],
      `node ${name} does not exist, and a manifest cannot add a node`,
      'Join the node to the cluster first, or remove this document.',
    );
  },
  update: () => [],
  remove: () => [],
};
