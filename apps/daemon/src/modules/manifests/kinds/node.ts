import { nodeResource } from '../../resources/definitions/node';
import { fieldError, type KindHandler } from '../kind-handler';
import { createStandardHandler } from './standard';

const standard = createStandardHandler(nodeResource);

/** The manifest handler for nodes, which manages only their labels and descriptions. */
export const nodeHandler: KindHandler<'Node'> = {
  ...standard,
  list: async (context) =>
    (await standard.list(context)).map((node) => ({
      ...node,
      isImplicit: Object.keys(node.labels).length === 0 && node.description === '',
    })),
  create: ({ name }) => {
    throw fieldError(
      ['metadata', 'name'],
      `host ${name} does not exist, and a manifest cannot add a host`,
      'Join the host to the cluster first, or remove this document.',
    );
  },
  remove: () => [],
};
