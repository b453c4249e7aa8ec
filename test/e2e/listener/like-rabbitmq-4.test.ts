import { test } from 'node:test'
import { rabbitIsMissing } from '../../support/cluster/rabbitmq.ts'
import { compareWithRabbit } from './comparison.ts'

test('clients get the same answers as from RabbitMQ 4', { skip: rabbitIsMissing(4) }, (t) => compareWithRabbit(t, 4))
