# SPDX-License-Identifier: MIT
"""The shop: its state, and all that can be done with it. Every replica has a copy."""

from dataclasses import dataclass, field
from datetime import datetime
from uuid import UUID, uuid4

from pydantic import BaseModel, Field, NonNegativeInt

import zmqnet

PRICES = {"tea": 450, "coffee": 820, "honey": 690, "chocolate": 380}
SHELF = 50  # holds so many of an item
LOW = 10  # and is refilled at so many
PAGE = 100
LATEST = 8


class Basket(BaseModel):
    customer: str = Field(min_length=1, max_length=40)
    item: str
    quantity: int = Field(ge=1, le=SHELF)


@dataclass
class Product:
    price: int  # in cents
    stock: int = SHELF
    delivered: int = SHELF  # ever


@dataclass
class Order:
    id: UUID
    time: datetime
    customer: str
    item: str
    quantity: int
    total: int  # in cents


@dataclass
class Overview:
    products: dict[str, Product]
    order_count: int
    latest: list[Order]


@dataclass
class Shop:
    # An ordinary field is one record. Whatever grows belongs in a table.
    products: dict[str, Product] = field(
        default_factory=lambda: {item: Product(price) for item, price in PRICES.items()}
    )
    orders: zmqnet.Table[int, Order] = zmqnet.table()  # numbered from 0

    @zmqnet.command
    def place_order(self, basket: Basket) -> Order:
        product = self.products.get(basket.item)
        if product is None:
            raise zmqnet.Refused(404, "there is no such item")
        if product.stock < basket.quantity:
            raise zmqnet.Refused(409, f"only {product.stock} left")

        order = Order(
            id=uuid4(),
            time=zmqnet.context().time,
            customer=basket.customer,
            item=basket.item,
            quantity=basket.quantity,
            total=product.price * basket.quantity,
        )
        product.stock -= order.quantity
        self.orders[len(self.orders)] = order
        return order

    @zmqnet.command
    def restock(self, token: int) -> None:
        """Refill the shelves that run low. `token` fences off a leader that has been deposed."""
        if token < zmqnet.context().term:
            raise zmqnet.Refused(409, "another replica leads now")
        for item in self.running_low():
            product = self.products[item]
            product.delivered += SHELF - product.stock
            product.stock = SHELF

    @zmqnet.query
    def running_low(self) -> list[str]:
        return [item for item, product in self.products.items() if product.stock <= LOW]

    @zmqnet.query
    def list_orders(self, start: NonNegativeInt) -> list[Order]:
        return list(self.orders.range(ge=start, lt=start + PAGE))

    @zmqnet.query
    def overview(self) -> Overview:
        count = len(self.orders)
        return Overview(self.products, count, list(self.orders.range(ge=count - LATEST)))
