import { describeTopic } from './describe-topic';
import { generations } from './topics/generations';

describeTopic(generations);
